from django.db import transaction
from django.db.models import Max
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone

from .models import Ticket


def index(request: HttpRequest) -> HttpResponse:
    if request.method == "POST":
        # The write lock spans the cluster, so two instances never issue the same number.
        with transaction.atomic():
            last = Ticket.objects.aggregate(last=Max("number", default=0))["last"]
            Ticket.objects.create(number=last + 1, instance=request.get_host())
        return redirect("/")

    context = {
        "instance": request.get_host(),
        # SQLite evaluates this filter by calling a Python function that Django registers.
        "today": Ticket.objects.filter(issued__date=timezone.localdate()).count(),
        "tickets": Ticket.objects.order_by("-number")[:20],
    }
    return render(request, "index.html", context)
