# The first day with Writ, as somebody types it. The environment has the endpoint and the root
# user's access key; `test_first_day.py` runs it.

# The root user makes an administrator, who has to choose another password.
aws sts get-caller-identity --query Arn --output text | grep ':root$'
aws iam create-user --user-name ada
aws iam create-login-profile --user-name ada --password 'Welcome-to-Writ-1' --password-reset-required
aws iam create-group --group-name Administrators
aws iam attach-group-policy --group-name Administrators \
    --policy-arn arn:aws:iam::aws:policy/AdministratorAccess
aws iam add-user-to-group --group-name Administrators --user-name ada

# Nothing is deleted without a second factor. `code` reads one off the device.
aws iam put-group-policy --group-name Administrators --policy-name second-factor --policy-document '{
    "Version": "2012-10-17",
    "Statement": {
        "Effect": "Deny", "Action": "iam:Delete*", "Resource": "*",
        "Condition": {"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}
    }
}'
phone=$(aws iam create-virtual-mfa-device --virtual-mfa-device-name ada \
    --bootstrap-method Base32StringSeed --outfile seed \
    --query VirtualMFADevice.SerialNumber --output text)
aws iam enable-mfa-device --user-name ada --serial-number "$phone" \
    --authentication-code1 "$(code)" --authentication-code2 "$(code next)"

# The administrator gets an access key, and is who calls from here on.
become "$(aws iam create-access-key --user-name ada --query "$KEY" --output text)"
aws sts get-caller-identity --query Arn --output text | grep ':user/ada$'

# The first thing she does is to choose a password of her own.
aws iam get-login-profile --user-name ada --query LoginProfile.PasswordResetRequired | grep true
aws iam change-password --old-password 'Welcome-to-Writ-1' --new-password 'Only-Ada-knows-this-1'
aws iam get-login-profile --user-name ada --query LoginProfile.PasswordResetRequired | grep false

# An application may be a role that reads.
application=$(aws iam create-user --user-name reports-app --query User.Arn --output text)
role=$(aws iam create-role --role-name reports --query Role.Arn --output text \
    --assume-role-policy-document '{
    "Version": "2012-10-17",
    "Statement": {
        "Effect": "Allow", "Principal": {"AWS": "'"$application"'"}, "Action": "sts:AssumeRole"
    }
}')
aws iam attach-role-policy --role-name reports --policy-arn arn:aws:iam::aws:policy/ReadOnlyAccess
app_key=$(aws iam create-access-key --user-name reports-app --query "$KEY" --output text)

# She deletes something, which takes a session with a code.
aws iam create-user --user-name mistake
denied aws iam delete-user --user-name mistake
become "$(aws sts get-session-token --serial-number "$phone" --token-code "$(code)" \
    --query "$SESSION" --output text)"
aws iam delete-user --user-name mistake

# The application assumes its role.
become "$app_key"
denied aws iam list-users
become "$(aws sts assume-role --role-arn "$role" --role-session-name nightly \
    --query "$SESSION" --output text)"
aws sts get-caller-identity --query Arn --output text | grep ':assumed-role/reports/nightly$'
aws iam list-users --query 'Users[].UserName' --output text | grep ada
denied aws iam create-user --user-name other
