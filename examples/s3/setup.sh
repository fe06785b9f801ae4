#!/usr/bin/env bash
# Creates two buckets, an API key for nginx, and a user with read-only access to one bucket.
# Needs the endpoint and the credentials of a Writ administrator in the environment.
set -euo pipefail
cd "$(dirname "$0")"
umask 077

mkdir -p data/reports data/payroll
echo "sales are up" >data/reports/q1.txt
echo "confidential" >data/payroll/salaries.txt

aws iam create-user --user-name s3-gateway >/dev/null
aws iam put-user-policy --user-name s3-gateway --policy-name check --policy-document \
    '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"writ:Check","Resource":"*"}}'
key=$(writ api-key create --user s3-gateway)
echo "proxy_set_header X-Writ-Gateway-Key $key;" >gateway-key.conf

aws iam create-user --user-name analyst >/dev/null
aws iam put-user-policy --user-name analyst --policy-name read-reports \
    --policy-document file://read-reports.json
pair=$(aws iam create-access-key --user-name analyst --output text \
    --query 'AccessKey.[AccessKeyId,SecretAccessKey]')
read -r id secret <<<"$pair"
cat >analyst.env <<END
export AWS_ACCESS_KEY_ID=$id
export AWS_SECRET_ACCESS_KEY=$secret
export AWS_ENDPOINT_URL_S3=http://127.0.0.1:8080
END
