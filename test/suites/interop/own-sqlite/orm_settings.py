"""Settings for Django's own test suite, with two WAL databases in the working directory."""

import os

DATABASES = {
    alias: {
        "ENGINE": "django.db.backends.sqlite3",
        "OPTIONS": {"init_command": "PRAGMA journal_mode=WAL"},
        "TEST": {"NAME": os.path.abspath(f"{alias}.db")},
    }
    for alias in ("default", "other")
}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
SECRET_KEY = "for tests"
USE_TZ = False
