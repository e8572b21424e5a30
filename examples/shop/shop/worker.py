"""Ships the orders."""

import time

import django
from django.apps import apps

django.setup()
while True:
    apps.get_model("shop.Order").objects.filter(is_shipped=False).update(is_shipped=True)
    time.sleep(1)
