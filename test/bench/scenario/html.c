/*
 * scenario/html.c - the report of a scenario: one file with the verdict, the plots and the tables
 *
 * The file has no scripts and loads nothing, so it can be mailed or kept as an artifact of a CI run.
 */
#include "summary.h"

#include <errno.h>
#include <string.h>
#include <time.h>

static const char head[] =
	"<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n"
	"<meta http-equiv=\"Content-Security-Policy\"\n"
	" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n"
	"<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
	"<style>\n"
	":root { color-scheme: light dark; --rule: #8884; }\n"
	"body { font: 15px/1.4 system-ui, sans-serif; max-width: 75em; margin: 2em auto; padding: 0 1em; }\n"
	"h1, figcaption, td { overflow-wrap: anywhere; }\n"
	"h2::first-letter, .verdict::first-letter { text-transform: uppercase; }\n"
	".verdict { font-size: 1.2em; padding: .5em .8em; border-left: .4em solid; }\n"
	".passed { border-color: #1a8a4a; background: #1a8a4a22; }\n"
	".failed { border-color: #d03030; background: #d0303022; }\n"
	"table { border-collapse: collapse; margin: 1em 0; font-variant-numeric: tabular-nums; }\n"
	"th, td { padding: .2em .8em; border-bottom: 1px solid var(--rule); text-align: left; }\n"
	"th:first-child { min-width: 14em; }\n"
	".number { text-align: right; white-space: nowrap; }\n"
	".plots { display: grid; gap: 1.5em;\n"
	" grid-template-columns: repeat(auto-fill, minmax(min(30em, 100%), 1fr)); }\n"
	"figure { margin: 0; }\n"
	"figcaption b { margin-right: .5em; }\n"
	"svg { width: 100%; font-size: 11px; fill: currentColor; }\n"
	".grid { stroke: var(--rule); }\n"
	".band { fill: #8882; }\n"
	".curve { fill: none; stroke: currentColor; stroke-width: 1.6; stroke-linecap: round;\n"
	" stroke-linejoin: round; }\n"
	".p50, .value { color: #2a7ad4; } .p99 { color: #d47a00; } .max { color: #999; }\n"
	"</style>\n";

void html_text(FILE *out, const char *text)
{
	for (; *text; text++) {
		if (strchr("<>&\"'", *text))
			fprintf(out, "&#%d;", *text);
		else
			fputc(*text, out);
	}
}

static void write_table(FILE *out, const struct table *t)
{
	if (t->title) {
		fputs("<h2>", out);
		html_text(out, t->title);
		fputs("</h2>\n", out);
	}
	fputs("<table>\n", out);
	for (size_t row = 0; row < t->n_cells; row += t->n_columns) {
		const char *tag = row == 0 ? "th" : "td";

		fputs("<tr>", out);
		for (size_t i = 0; i < t->n_columns; i++) {
			fprintf(out, "<%s%s>", tag, i < t->n_text_columns ? "" : " class=\"number\"");
			html_text(out, t->cells[row + i]);
			fprintf(out, "</%s>", tag);
		}
		fputs("</tr>\n", out);
	}
	fputs("</table>\n", out);
}

static void write_verdict(const struct summary *sum, FILE *out)
{
	time_t started = (time_t)(sum->started_ms / 1000);
	struct limit_check check;
	char date[64] = "";
	struct tm tm;

	if (gmtime_r(&started, &tm))
		strftime(date, sizeof(date), "%Y-%m-%d %H:%M:%S UTC", &tm);
	fprintf(out, "<p>Started %s, ran %.1f s, ", date, (double)sum->end_ms / 1000);
	if (sum->parts_added < sum->parts)
		fprintf(out, "part %u of %u.</p>\n", sum->part, sum->parts);
	else
		fprintf(out, "%u process%s.</p>\n", sum->parts, sum->parts == 1 ? "" : "es");
	fprintf(out, "<p class=\"verdict %s\">%s", summary_has_passed(sum) ? "passed" : "failed",
	        summary_verdict(sum));
	for (size_t i = 0; i < sum->n_limits; i++) {
		limit_check(sum, &sum->limits[i], &check);
		if (check.verdict != LIMIT_BROKEN)
			continue;
		fputs("<br>", out);
		html_text(out, check.rule);
		fputs(": ", out);
		html_text(out, check.seen);
	}
	fputs("</p>\n", out);
}

/* A metric that stayed at 0 gets no plot; the tables list it. */
static void write_plots(const struct summary *sum, FILE *out)
{
	static const char *const legends[] = {
		[STATS_LATENCY] = "in ms: <span class=\"p50\">&#9632;</span> p50 "
		                  "<span class=\"p99\">&#9632;</span> p99 "
		                  "<span class=\"max\">&#9632;</span> max",
		[STATS_COUNTER] = "per second",
		[STATS_GAUGE] = "" };

	fprintf(out, "<h2>over time</h2>\n<p>Each point stands for %lld s.</p>\n<div class=\"plots\">\n",
	        (long long)(sum->column_ms / 1000));
	for (enum stats_kind kind = STATS_LATENCY; kind <= STATS_GAUGE; kind++) {
		for (size_t i = 0; i < sum->n_metrics; i++) {
			const struct summary_metric *m = &sum->metrics[i];

			if (m->kind != kind || m->in_phase[WHOLE_RUN].sum == 0)
				continue;
			fputs("<figure><figcaption><b>", out);
			html_text(out, m->name);
			fprintf(out, "</b> %s</figcaption>\n", legends[kind]);
			plot_write(sum, m, out);
			fputs("</figure>\n", out);
		}
	}
	fputs("</div>\n", out);
}

bool html_write(const struct summary *sum, FILE *out, const char *path)
{
	bool has_failed;

	fprintf(out, "%s<title>", head);
	html_text(out, sum->scenario);
	fputs(" - meerkat-bench</title>\n</head>\n<body>\n<h1>", out);
	html_text(out, sum->scenario);
	fputs("</h1>\n", out);
	write_verdict(sum, out);
	write_plots(sum, out);
	summary_tables(sum, write_table, out);
	fputs("</body>\n</html>\n", out);
	has_failed = ferror(out);
	if (fclose(out) == 0 && !has_failed)
		return true;
	fprintf(stderr, "meerkat-bench: cannot write %s: %s\n", path, strerror(errno));
	return false;
}
