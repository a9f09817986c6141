"""Django: migrations, the ORM and inspectdb."""

import io
from datetime import UTC, datetime
from decimal import Decimal
from urllib.parse import urlsplit

import django
import django.conf
from django.apps import apps
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from django.db.models import Count, F, Sum, Window
from django.db.models.functions import Rank, TruncMonth
from harness import Case, main

CONTRIB = ["admin", "auth", "contenttypes", "sessions", "sites", "flatpages", "redirects"]
NEW_YEAR = datetime(2024, 1, 1, 3, tzinfo=UTC)


def configure(url):
    url = urlsplit(url)
    database = {"NAME": url.path[1:], "USER": url.username, "HOST": url.hostname}
    database |= {"PORT": url.port, "ENGINE": "django.db.backends.postgresql"}
    django.conf.settings.configure(
        DATABASES={"default": database},
        INSTALLED_APPS=[f"django.contrib.{name}" for name in CONTRIB] + ["shop"],
        DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
        SECRET_KEY="for tests",
    )
    django.setup()


def manage(*arguments):
    output = io.StringIO()
    call_command(*arguments, stdout=output)
    return output.getvalue()


class Django(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        configure(cls.url)
        cls.addClassCleanup(connection.close)
        manage("migrate")
        cls.users = apps.get_model("auth.User").objects
        cls.products = apps.get_model("shop.Product").objects
        cls.tags = apps.get_model("shop.Tag").objects

    def tearDown(self):
        self.users.all().delete()

    def test_migrations_run_backwards_and_keep_rows(self):
        manage("migrate", "shop", "zero")
        self.assertNotIn("shop_product", connection.introspection.table_names())
        manage("migrate")
        old = self.products.get()
        self.assertEqual((old.name, old.price, old.stock, old.details), ("old", 3, 0, {}))

    def test_queries(self):
        owner = self.users.create_user("ada")
        made = self.products.bulk_create(
            self.products.model(
                name=f"P{n}", price=n, owner=owner, added=NEW_YEAR, details={"n": n}
            )
            for n in [1, 2, 3]
        )
        made[0].tags.add(self.tags.get_or_create(name="new")[0])
        owned = self.products.filter(owner__username__iexact="ADA").order_by("name")
        self.assertEqual(owned.update(price=F("price") * Decimal("1.5")), 3)
        self.assertEqual(owned.aggregate(total=Sum("price")), {"total": Decimal("9.00")})
        self.assertEqual([p.n for p in owned.annotate(n=Count("tags"))], [1, 0, 0])
        self.assertEqual(
            [p.r for p in owned.annotate(r=Window(Rank(), order_by="-price"))], [3, 2, 1]
        )
        self.assertEqual(owned.get(details__n__gt=2, name__icontains="p").name, "P3")
        self.assertEqual(owned.get(details__contains={"n": 1}).name, "P1")
        # Django's default time zone is America/Chicago.
        self.assertEqual(owned.filter(added__year=2023, added__day=31).count(), 3)
        self.assertEqual(owned.annotate(m=TruncMonth("added")).first().m.month, 12)
        self.assertEqual([p.name for p in owned.iterator(chunk_size=2)], ["P1", "P2", "P3"])
        with transaction.atomic():
            self.assertEqual(owned.select_for_update(skip_locked=True).first().name, "P1")
        self.assertEqual(owner.delete()[1]["shop.Product"], 3)

    def test_constraints_hold_and_foreign_keys_are_deferred(self):
        fields = {"name": "x", "price": 1, "added": NEW_YEAR}
        self.assertRaises(IntegrityError, self.products.create, stock=-1, **fields)
        with self.assertRaises(IntegrityError), transaction.atomic():
            self.products.create(owner_id=777, **fields)
        with transaction.atomic():
            self.products.create(owner_id=777, **fields)
            self.users.create(id=777, username="late")
        self.assertEqual(self.products.get(name="x").owner.username, "late")

    def test_inspectdb(self):
        models = manage("inspectdb")
        self.assertNotIn("Unable to inspect", models)
        for line in [
            "class AuthUser(models.Model):",
            "id = models.BigAutoField(primary_key=True)",
            "name = models.CharField(unique=True, max_length=50)",
            "price = models.DecimalField(max_digits=8, decimal_places=2)",
            "details = models.JSONField()",
            "owner = models.ForeignKey(AuthUser, models.DO_NOTHING, blank=True, null=True)",
            "unique_together = (('owner', 'name'),)",
        ]:
            self.assertIn(line, models)

    def test_flush_empties_all_tables(self):
        self.users.create_user("gone")
        manage("flush", "--no-input")
        self.assertEqual((self.users.count(), self.products.count()), (0, 0))


if __name__ == "__main__":
    main()
