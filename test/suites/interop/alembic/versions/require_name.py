from alembic import op

revision = "2"
down_revision = "1"


def upgrade():
    with op.batch_alter_table("users") as users:
        users.alter_column("name", nullable=False)
    op.execute("INSERT INTO orders (user_id) VALUES (2)")
