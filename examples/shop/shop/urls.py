from django.http import HttpRequest, HttpResponse
from django.urls import path

from shop.models import Order


def orders(request: HttpRequest) -> HttpResponse:
    if request.method == "POST":
        return HttpResponse(f"order {Order.objects.create().pk}\n")
    return HttpResponse(f"{Order.objects.filter(is_shipped=True).count()} orders shipped\n")


urlpatterns = [path("", orders), path("up", lambda _: HttpResponse())]
