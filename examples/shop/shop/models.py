from django.db.models import BooleanField, Model


class Order(Model):
    is_shipped = BooleanField(default=False)
