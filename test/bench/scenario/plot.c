/*
 * scenario/plot.c - one metric over time, as SVG; html.c has the style sheet
 *
 * Latencies get a logarithmic axis, since their median and maximum often differ a hundredfold.
 */
#include "summary.h"

#include <math.h>
#include <string.h>

/* The picture, and the area of the curves in it. */
enum { WIDTH = 560, HEIGHT = 200, LEFT = 56, RIGHT = 544, TOP = 20, BOTTOM = 178 };

#define CHARACTER_WIDTH 6
#define LATENCY_MIN_MS 0.001

struct curve {
	const char *class;
	double quantile;
};

struct plot {
	const struct summary *sum;
	const struct summary_metric *metric;
	FILE *out;
	double end_ms;
	size_t n_columns;
	bool is_logarithmic;
	double low, high, step;         /* of the vertical axis; exponents if it is logarithmic */
};

static double x_of(const struct plot *p, double ms)
{
	return LEFT + (RIGHT - LEFT) * ms / p->end_ms;
}

static double y_of(const struct plot *p, double on_axis)
{
	return BOTTOM - (BOTTOM - TOP) * (on_axis - p->low) / (p->high - p->low);
}

/* The last column can be shorter than the others. */
static double length_ms(const struct plot *p, size_t column)
{
	return fmin((double)p->sum->column_ms, p->end_ms - (double)column * (double)p->sum->column_ms);
}

/*
 * A column's value in the units of the vertical axis. NAN for a latency without samples, and for a last
 * column that is so short that a single event would make its rate the peak of the plot.
 */
static double value_at(const struct plot *p, size_t column, double quantile)
{
	const struct tally *t = &p->metric->in_column[column];

	if (p->is_logarithmic)
		return t->hist ? log10(fmax(tally_ms(t, quantile), LATENCY_MIN_MS)) : NAN;
	if (column > 0 && length_ms(p, column) < (double)p->sum->column_ms / 4)
		return NAN;
	return t->sum * 1000 / length_ms(p, column);
}

/* The smallest of 1, 2, 5, 10, 20, ... or their tenths that is at least at_least. */
static double round_step(double at_least)
{
	double unit = pow(10, floor(log10(at_least)));

	return unit * (at_least <= unit ? 1 : at_least <= 2 * unit ? 2 : at_least <= 5 * unit ? 5 : 10);
}

static void choose_axis(struct plot *p)
{
	double low = p->is_logarithmic ? NAN : 0, high = low;   /* fmin and fmax skip NAN */

	for (size_t i = 0; i < p->n_columns; i++) {
		low = fmin(low, value_at(p, i, 0.5));
		high = fmax(high, value_at(p, i, 1));
	}
	if (isnan(low))
		low = high = 0;
	p->step = p->is_logarithmic || high == low ? 1 : round_step((high - low) / 5);
	p->low = floor(low / p->step) * p->step;
	p->high = fmax(ceil(high / p->step) * p->step, p->low + p->step);
}

static void write_phases(const struct plot *p)
{
	for (size_t i = 0; i < p->sum->n_spans; i++) {
		const struct summary_span *span = &p->sum->spans[i];
		const char *name = p->sum->phases[span->phase].name;
		double x = x_of(p, (double)span->from_ms), width = x_of(p, (double)span->to_ms) - x;

		if (i % 2)
			fprintf(p->out, "<rect class=\"band\" x=\"%.1f\" y=\"4\" width=\"%.1f\" "
			        "height=\"%d\"/>\n", x, width, BOTTOM - 4);
		if (width < (double)(strlen(name) + 1) * CHARACTER_WIDTH)
			continue;
		fprintf(p->out, "<text x=\"%.1f\" y=\"%d\">", x + 3, TOP - 5);
		html_text(p->out, name);
		fputs("</text>\n", p->out);
	}
}

static void write_axes(const struct plot *p)
{
	double seconds = p->end_ms / 1000, unit = seconds > 600 ? 60 : 1;
	double step = round_step(seconds / unit / 8);

	for (long i = 0; i <= lround((p->high - p->low) / p->step); i++) {
		double value = p->low + (double)i * p->step, y = y_of(p, value);

		fprintf(p->out, "<path class=\"grid\" d=\"M%d %.1fH%d\"/>"
		        "<text x=\"%d\" y=\"%.1f\" text-anchor=\"end\">%.8g</text>\n",
		        LEFT, y, RIGHT, LEFT - 5, y + 4, p->is_logarithmic ? pow(10, value) : value);
	}
	for (int i = 0; i * step * unit <= seconds; i++)
		fprintf(p->out, "<text x=\"%.1f\" y=\"%d\" text-anchor=\"middle\">%g %s</text>\n",
		        x_of(p, i * step * unit * 1000), BOTTOM + 16, i * step, unit == 1 ? "s" : "min");
}

/* The curve has gaps where nothing was measured. A line of no length ("h0") draws a single point. */
static void write_curve(const struct plot *p, const struct curve *curve)
{
	bool is_drawing = false;

	fprintf(p->out, "<path class=\"curve %s\" d=\"", curve->class);
	for (size_t i = 0; i < p->n_columns; i++) {
		double value = value_at(p, i, curve->quantile);
		double ms = (double)i * (double)p->sum->column_ms + length_ms(p, i) / 2;

		if (!isnan(value))
			fprintf(p->out, "%c%.1f %.1f%s", is_drawing ? 'L' : 'M', x_of(p, ms), y_of(p, value),
			        is_drawing ? "" : "h0");
		is_drawing = !isnan(value);
	}
	fputs("\"/>\n", p->out);
}

void plot_write(const struct summary *sum, const struct summary_metric *metric, FILE *out)
{
	static const struct curve latency[] = { { "max", 1 }, { "p99", 0.99 }, { "p50", 0.5 } };
	static const struct curve value = { "value", 0 };
	struct plot p = { .sum = sum, .metric = metric, .out = out, .end_ms = fmax((double)sum->end_ms, 1),
	                  .is_logarithmic = metric->kind == STATS_LATENCY };

	p.n_columns = (size_t)ceil(p.end_ms / (double)sum->column_ms);
	choose_axis(&p);
	fprintf(out, "<svg viewBox=\"0 0 %d %d\" role=\"img\" aria-label=\"", WIDTH, HEIGHT);
	html_text(out, metric->name);
	fputs(" over time\">\n", out);
	write_phases(&p);
	write_axes(&p);
	if (!p.is_logarithmic)
		write_curve(&p, &value);
	for (size_t i = 0; p.is_logarithmic && i < sizeof(latency) / sizeof(latency[0]); i++)
		write_curve(&p, &latency[i]);
	fputs("</svg>\n", out);
}
