"""Notes each visit, and redirects to a static file. That fails unless the static files were collected."""

import os

from django.core.wsgi import get_wsgi_application
from django.shortcuts import redirect
from django.templatetags.static import static
from django.urls import path


def visit(_):
    with open("uploads/visits", "a") as visits:
        print("visit", file=visits)
    return redirect(static("page.txt"))


os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
urlpatterns = [path("", visit)]
application = get_wsgi_application()
