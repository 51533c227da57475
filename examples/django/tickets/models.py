from django.db import models


class Ticket(models.Model):
    number = models.PositiveIntegerField(primary_key=True)
    instance = models.CharField(max_length=100)
    issued = models.DateTimeField(auto_now_add=True)
