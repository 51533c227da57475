from alembic import op
from sqlalchemy import Column, ForeignKey, Integer, Text

revision = "1"
down_revision = None


def upgrade():
    key = lambda: Column("id", Integer, primary_key=True)
    op.create_table("users", key(), Column("name", Text), Column("note", Text))
    for name, action in [("orders", "CASCADE"), ("visits", "SET NULL"), ("bills", None)]:
        parent = ForeignKey("users.id", ondelete=action)
        op.create_table(name, key(), Column("user_id", Integer, parent))
