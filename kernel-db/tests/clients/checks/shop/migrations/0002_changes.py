from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_initial")]
    operations = [
        migrations.RenameField("Product", "title", "name"),
        migrations.AlterField("Product", "name", models.CharField(max_length=80, db_index=True)),
        migrations.AlterField(
            "Product", "price", models.DecimalField(max_digits=8, decimal_places=2)
        ),
        migrations.RemoveField("Product", "obsolete"),
        migrations.AddField("Product", "stock", models.PositiveIntegerField(default=0)),
        migrations.AddField("Product", "details", models.JSONField(default=dict)),
        migrations.AddField("Product", "tags", models.ManyToManyField("shop.Tag")),
        migrations.AddConstraint(
            "Product", models.UniqueConstraint(fields=["owner", "name"], name="one_name")
        ),
    ]
