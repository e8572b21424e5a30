"""Verifies requests with the reference library of Standard Webhooks: `verify_webhooks.py SECRET '[{headers, body}]'`."""

import json
import sys

from standardwebhooks import Webhook

for request in json.loads(sys.argv[2]):
    Webhook(sys.argv[1]).verify(request["body"], request["headers"])
