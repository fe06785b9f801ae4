# Three common uses of AWS managed policies: a Lambda role, an EKS service-account role and a
# read-only group.

variable "endpoint" {
  type = string
}

provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true

  endpoints {
    iam = var.endpoint
    sts = var.endpoint
  }
}

data "aws_partition" "this" {}

data "aws_caller_identity" "this" {}

locals {
  managed = "arn:${data.aws_partition.this.partition}:iam::aws:policy"
  issuer  = "oidc.eks.example.com/id/0123456789ABCDEF"
}

# The Lambda role attaches managed policies, and a copy of one.

data "aws_iam_policy_document" "lambda_trust" {
  statement {
    actions = ["sts:AssumeRole"]
    principals {
      type        = "Service"
      identifiers = ["lambda.amazonaws.com", "edgelambda.amazonaws.com"]
    }
  }
}

data "aws_iam_policy" "network" {
  arn = "${local.managed}/service-role/AWSLambdaVPCAccessExecutionRole"
}

resource "aws_iam_policy" "network" {
  name   = "thumbnails-network"
  policy = data.aws_iam_policy.network.policy
}

resource "aws_iam_role" "lambda" {
  name                  = "thumbnails"
  path                  = "/service-role/"
  assume_role_policy    = data.aws_iam_policy_document.lambda_trust.json
  force_detach_policies = true
  tags                  = { Function = "thumbnails" }
}

resource "aws_iam_role_policy_attachment" "lambda" {
  for_each = {
    logs    = "${local.managed}/service-role/AWSLambdaBasicExecutionRole"
    network = data.aws_iam_policy.network.arn
    copy    = aws_iam_policy.network.arn
  }
  role       = aws_iam_role.lambda.name
  policy_arn = each.value
}

# The role of an EKS service account, and the service-linked role for Spot nodes.

resource "aws_iam_openid_connect_provider" "cluster" {
  url             = "https://${local.issuer}"
  client_id_list  = ["sts.amazonaws.com"]
  thumbprint_list = ["0123456789abcdef0123456789abcdef01234567"]
}

data "aws_iam_policy_document" "volumes_trust" {
  statement {
    actions = ["sts:AssumeRoleWithWebIdentity"]
    principals {
      type        = "Federated"
      identifiers = [aws_iam_openid_connect_provider.cluster.arn]
    }
    dynamic "condition" {
      for_each = { aud = "sts.amazonaws.com", sub = "system:serviceaccount:kube-system:volumes" }
      content {
        test     = "StringEquals"
        variable = "${local.issuer}:${condition.key}"
        values   = [condition.value]
      }
    }
  }
}

resource "aws_iam_role" "volumes" {
  name_prefix          = "volumes-"
  assume_role_policy   = data.aws_iam_policy_document.volumes_trust.json
  managed_policy_arns  = ["${local.managed}/service-role/AmazonEBSCSIDriverPolicy"]
  permissions_boundary = "${local.managed}/service-role/AmazonEBSCSIDriverPolicy"
  max_session_duration = 7200
}

resource "aws_iam_service_linked_role" "spot" {
  aws_service_name = "spot.amazonaws.com"
}

# The read-only group, whose members can change their own passwords.

resource "aws_iam_group" "readers" {
  name = "readers"
}

resource "aws_iam_group_policy_attachment" "readers" {
  for_each   = toset(["ReadOnlyAccess", "SecurityAudit", "job-function/ViewOnlyAccess"])
  group      = aws_iam_group.readers.name
  policy_arn = "${local.managed}/${each.key}"
}

data "aws_iam_policy_document" "own_password" {
  statement {
    actions   = ["iam:ChangePassword"]
    resources = ["arn:aws:iam::${data.aws_caller_identity.this.account_id}:user/&{aws:username}"]
  }
}

resource "aws_iam_group_policy" "own_password" {
  group  = aws_iam_group.readers.name
  policy = data.aws_iam_policy_document.own_password.json
}

resource "aws_iam_user" "reader" {
  name = "reader"
}

resource "aws_iam_group_membership" "readers" {
  name  = "readers"
  group = aws_iam_group.readers.name
  users = [aws_iam_user.reader.name]
}
