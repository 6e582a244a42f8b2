/* A fault for each line of .clang-tidy that enables checks. */
#include <math.h>
#include <stdlib.h>
#include <stdlib.h> /* expect: readability-duplicate-include */

#define TWICE(x) x * 2 /* expect: bugprone-macro-parentheses */

int freed(int *p, int unused);
int freed(int *p, int unused); /* expect: readability-redundant-declaration */

int freed(int *p, int unused) /* expect: misc-unused-parameters */
{
	free(p);
	return *p; /* expect: clang-analyzer-unix.Malloc */
}

double indented(int n, float f)
{
	if (n > 1 && n > 1) /* expect: misc-redundant-expression */
		n++;
		n++; /* expect: readability-misleading-indentation */
	return n + sin(f); /* expect: performance-type-promotion-in-math-fn */
}
