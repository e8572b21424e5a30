"""Written by Regrow. Loads a Django project, and completes the settings that `startproject` leaves for development."""

from importlib import import_module

WHITENOISE = "whitenoise.middleware.WhiteNoiseMiddleware"


def load(wsgi_module: str) -> object:
    application = import_module(wsgi_module).application
    settings = import_module("django.conf").settings
    if not settings.ALLOWED_HOSTS:
        # The proxy forwards only the app's own domains. Debug pages would show the settings to strangers.
        print("ALLOWED_HOSTS is empty, so the app serves its domains with DEBUG = False.")
        settings.ALLOWED_HOSTS = ["*"]
        settings.DEBUG = False
    has_static_files = "django.contrib.staticfiles" in settings.INSTALLED_APPS
    if has_static_files and WHITENOISE not in settings.MIDDLEWARE and hasattr(application, "load_middleware"):
        settings.MIDDLEWARE = [WHITENOISE, *settings.MIDDLEWARE]
        settings.WHITENOISE_USE_FINDERS = True
        application.load_middleware()
    return application
