import dj_database_url

ALLOWED_HOSTS = ["shop.example.com"]
# Without the health checks, the first request on each kept connection fails after a failover.
DATABASES = {"default": dj_database_url.config(conn_max_age=600, conn_health_checks=True)}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
