"""Creates boto3 clients from one session, which loads each service model once."""

import functools
import threading
from typing import Any

import boto3
from botocore.config import Config

# boto3 has no static types: it generates its clients, and its replies are plain dictionaries.
AwsClient = Any
Json = dict[str, Any]

# Created on first use, after the fixtures have cleaned the environment.
_session = functools.cache(boto3.Session)
# Clients are thread-safe, but sessions are not.
_lock = threading.Lock()


def client(service: str, endpoint_url: str, **options: Any) -> AwsClient:
    """Takes the options of `boto3.client`. The caller passes credentials, or disables signing."""
    # A retry would turn a refusal that must not happen into a success.
    config = Config(retries={"total_max_attempts": 1}, connect_timeout=5, read_timeout=60)
    options = {"region_name": "us-east-1", "config": config, **options}
    with _lock:
        return _session().client(service, endpoint_url=endpoint_url, **options)
