from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    operations = [
        migrations.CreateModel(
            name="Ticket",
            fields=[
                ("number", models.PositiveIntegerField(primary_key=True, serialize=False)),
                ("instance", models.CharField(max_length=100)),
                ("issued", models.DateTimeField(auto_now_add=True)),
            ],
        ),
    ]
