/* Preloaded into Dino: runs $INSIDE with an embedded Python just before the main loop begins. */
#include <dlfcn.h>
#include <stdlib.h>

int g_application_run(void *app, int argc, char **argv);

int g_application_run(void *app, int argc, char **argv)
{
	void *python = dlopen("libpython3.13.so.1.0", RTLD_NOW | RTLD_GLOBAL);
	int (*run)(void *, int, char **) = dlsym(RTLD_NEXT, "g_application_run");

	if (python == NULL)
		abort();
	((void (*)(int))dlsym(python, "Py_InitializeEx"))(0);
	((int (*)(const char *))dlsym(python, "PyRun_SimpleString"))(getenv("INSIDE"));
	((void *(*)(void))dlsym(python, "PyEval_SaveThread"))();
	return run(app, argc, argv);
}
