"""Prints the number of orders."""

import django
from django.apps import apps

django.setup()
print(f"{apps.get_model('shop.Order').objects.count()} orders in all")
