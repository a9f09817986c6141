"""Wagtail's project template migrates, and then publishes, serves, moves and searches pages."""

import os
import sys
from pathlib import Path

import django
from django.apps import apps
from django.core.management import call_command
from django.test import Client
from support import connection, equal, migrate, query, run

run("wagtail", "start", "garden", ".")
database = {name.removeprefix("db").upper(): value for name, value in connection().items()}
database["ENGINE"] = "django.db.backends.postgresql"
Path("garden/settings/local.py").write_text(f"""
from .base import INSTALLED_APPS, WAGTAILSEARCH_BACKENDS
INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres"]))
DATABASES = {dict(default=database)}
WAGTAILSEARCH_BACKENDS["default"]["SEARCH_CONFIG"] = "english"
WAGTAIL_ENABLE_UPDATE_CHECK = False
""")
migrate("python", "manage.py", "migrate")

sys.path.insert(0, os.getcwd())
os.environ["DJANGO_SETTINGS_MODULE"] = "garden.settings.dev"
django.setup()
HomePage = apps.get_model("home.HomePage")
home = HomePage.objects.get()
editor = apps.get_model("auth.User").objects.create_superuser("editor")


def publish(title):
    page = home.add_child(instance=HomePage(title=title, live=False))
    page.save_revision(user=editor, log_action=True).publish(user=editor)
    return HomePage.objects.get(pk=page.pk)


def search(words, **options):
    return list(HomePage.objects.live().search(words, **options))


def check_search():
    from wagtail.search.query import Phrase, PlainText

    equal(search("rose"), [roses, pruning])
    equal(search("pruned roses", operator="and"), [pruning])
    equal(set(search("winter tomato", operator="or")), {pruning, tomatoes})
    equal(search(Phrase("growing tomatoes")), [tomatoes])
    equal(search(Phrase("tomatoes growing")), [])
    equal(search(PlainText("roses") & ~PlainText("winter")), [roses])
    equal(search("grow", fields=["title"]), [tomatoes])
    equal(list(HomePage.objects.autocomplete("tom")), [tomatoes])


roses, pruning, tomatoes = map(publish, ["Roses", "Pruning roses in winter", "Growing tomatoes"])
check_search()
call_command("update_index")
check_search()
# The search uses PostgreSQL's text search, and not the fallback for other databases.
equal(query("SELECT count(*) FROM wagtailsearch_indexentry WHERE title @@ 'rose'"), ["2"])

pruning.move(roses, pos="last-child", user=editor)
browser = Client()
browser.force_login(editor)
for path in [
    "/roses/pruning-roses-in-winter/",
    "/search/?query=pruned",
    "/admin/",
    f"/admin/pages/{roses.pk}/",
    f"/admin/pages/{pruning.pk}/edit/",
    f"/admin/pages/{pruning.pk}/history/",
    "/admin/pages/search/?q=wint",
    "/admin/reports/site-history/",
    "/admin/reports/aging-pages/",
]:
    response = browser.get(path)
    assert response.status_code == 200 and pruning.title in response.text, path

HomePage.objects.get(pk=roses.pk).delete()
equal(search("rose"), [])
