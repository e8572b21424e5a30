"""Written by Regrow. Loads a Django project, and completes the settings that `startproject` leaves for development."""

import os
from importlib import import_module

DEBUG_VARIABLES = ("DEBUG", "DJANGO_DEBUG")
WHITENOISE = "whitenoise.middleware.WhiteNoiseMiddleware"


def load(wsgi_module: str) -> object:
    application = import_module(wsgi_module).application
    settings = import_module("django.conf").settings
    if not settings.ALLOWED_HOSTS:
        # The proxy forwards only the app's own domains.
        settings.ALLOWED_HOSTS = ["*"]
    if settings.DEBUG and not any(name in os.environ for name in DEBUG_VARIABLES):
        print("The app runs with DEBUG = False, because debug pages would show its settings to strangers.")
        settings.DEBUG = False
    has_static_files = "django.contrib.staticfiles" in settings.INSTALLED_APPS
    if has_static_files and WHITENOISE not in settings.MIDDLEWARE and hasattr(application, "load_middleware"):
        settings.MIDDLEWARE = [WHITENOISE, *settings.MIDDLEWARE]
        settings.WHITENOISE_USE_FINDERS = True
        application.load_middleware()
    return application
