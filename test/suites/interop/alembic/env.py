import re
from pathlib import Path

import sqlalchemy
from alembic import context

# Run the manual's own lines, which register the dialect.
guide = (Path(__file__).parents[4] / "docs/guides/python.md").read_text()
exec(re.search(r"## Alembic.*?```python\n(.*?)```", guide, re.S)[1])

engine = sqlalchemy.create_engine(context.config.get_main_option("sqlalchemy.url"))
with engine.connect() as connection:
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
