"""`WritHelpDesk` resets no user whose actions amount to IAM."""

from support.calls import allow, new_user_key, of, refusal

PASSWORD = "Correct1horse-battery"


def test_a_help_desk_cannot_reset_a_user_that_controls_kubernetes(cluster):
    iam, key = cluster.iam(1, prefix="~all"), new_user_key(cluster, "desk")
    iam.attach_user_policy(UserName="desk", PolicyArn="arn:aws:iam::aws:policy/WritHelpDesk")
    iam.create_user(UserName="ann")
    iam.create_login_profile(UserName="ann", Password=PASSWORD)

    def reset():
        of(cluster, "iam", 1, key).update_login_profile(UserName="ann", Password=PASSWORD + "2")

    iam.put_user_policy(UserName="ann", PolicyName="p", PolicyDocument=allow("s3:*"))
    reset()
    iam.put_user_policy(UserName="ann", PolicyName="p", PolicyDocument=allow("kubernetes:*"))
    assert refusal(reset)[0] == "AccessDenied"
