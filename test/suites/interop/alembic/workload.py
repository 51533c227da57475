"""Upgrades a database with Alembic: workload.py REVISION URL"""

import os
import sys

from alembic import command
from alembic.config import Config

revision, url = sys.argv[1:]
config = Config()
config.set_main_option("script_location", os.path.dirname(__file__))
config.set_main_option("sqlalchemy.url", url)
command.upgrade(config, revision)
