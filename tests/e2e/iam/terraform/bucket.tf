# A bucket behind examples/s3/run. The environment has the endpoint, the CA and the key.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "versioning" {
  type = bool
}

provider "aws" {
  s3_use_path_style           = true
  skip_credentials_validation = true
  skip_requesting_account_id  = true
}

resource "aws_s3_bucket" "reports" {
  bucket        = "tofu"
  force_destroy = true
  tags          = var.versioning ? { team = "a" } : {}
}

resource "aws_s3_bucket_versioning" "reports" {
  count  = var.versioning ? 1 : 0
  bucket = aws_s3_bucket.reports.id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "reports" {
  bucket = aws_s3_bucket.reports.id
  rule {
    id     = "temporary"
    status = "Enabled"
    filter {
      prefix = "tmp/"
    }
    expiration {
      days = 7
    }
  }
}
