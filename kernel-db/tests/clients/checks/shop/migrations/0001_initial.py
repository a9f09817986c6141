from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [migrations.swappable_dependency(settings.AUTH_USER_MODEL)]
    operations = [
        migrations.CreateModel(
            "Tag",
            [
                ("id", models.BigAutoField(primary_key=True)),
                ("name", models.SlugField(unique=True)),
            ],
        ),
        migrations.CreateModel(
            "Product",
            [
                ("id", models.BigAutoField(primary_key=True)),
                ("title", models.CharField(max_length=20)),
                ("price", models.IntegerField()),
                ("obsolete", models.TextField(null=True)),
                ("added", models.DateTimeField()),
                ("owner", models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE, null=True)),
            ],
        ),
        migrations.RunSQL(
            "INSERT INTO shop_product (title, price, added) VALUES ('old', 3, '2020-01-01')",
            migrations.RunSQL.noop,
        ),
    ]
