"""The benchmark's table and plot find their place in the manual."""

import shutil
import xml.etree.ElementTree as ET

from bench import phone_figures
from docs import manual


def test_new_figures_replace_only_the_old_ones(tmp_path):
    (tmp_path / "docs/images").mkdir(parents=True)
    (tmp_path / "docs/cluster").mkdir()
    page = phone_figures.PAGE
    shutil.copy(manual.ROOT / page, tmp_path / page)
    phone_figures.write_manual(tmp_path, {
        name: [dict.fromkeys(phone_figures.FIGURES, value) for value in values]
        for name, values in {"Meerkat": (9, 0.5, 2), "<other>": (40, 40, 40)}.items()})
    changed = set((tmp_path / page).read_text().splitlines()) ^ set(manual.text(page).splitlines())
    assert "| CPU per login | 2.0 ms (0.50 to 9.0) | 40 ms |" in changed
    assert all(line.startswith("|") for line in changed)
    bars = ET.parse(tmp_path / phone_figures.PLOT).findall("{*}rect[@x]")
    assert [int(bar.get("width")) for bar in bars] == [10, 200] * len(phone_figures.FIGURES)


def test_the_table_of_clusters_leaves_the_other_table_alone(tmp_path):
    page = tmp_path / phone_figures.PAGE
    page.parent.mkdir(parents=True)
    before = f"{phone_figures.BEGIN}\n| other |\n{phone_figures.END}\n{phone_figures.BEGIN_CLUSTERS}\n"
    page.write_text(f"{before}| old |\n{phone_figures.END}\nafter")
    shutil.copy(manual.ROOT / "README.md", tmp_path)
    phone_figures.write_clusters(tmp_path, {
        name: [dict.fromkeys(phone_figures.HEADLINES, value) for value in values] for name, values in
        {"Meerkat, three nodes": (9, 0.5, 2), "MongooseIM, three nodes": (40, 5, 1)}.items()})
    text = page.read_text()
    assert text.startswith(before) and text.endswith("after") and "| old |" not in text
    assert "| CPU per login | 2.0 ms (0.50 to 9.0) |" in text
    readme = (tmp_path / "README.md").read_text()
    changed = set(readme.splitlines()) ^ set(manual.text("README.md").splitlines())
    assert "| CPU per login | 2.5 times |" in changed and all(line.startswith("|") for line in changed)
