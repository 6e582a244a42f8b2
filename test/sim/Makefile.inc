EXTRA_DIST += test/sim

# These rules ignore CFLAGS: sanitizers, coverage and fortified functions would call libc from the library.
if HAVE_SIM
sim_programs = test/sim/libsim.so test/sim/sim test/sim/router
noinst_SCRIPTS = $(sim_programs)
CLEANFILES += $(sim_programs)

SIM_COMPILE = $(AM_V_CCLD)$(MKDIR_P) test/sim && $(CC) $(STD_CFLAGS) -O2 -g $(WARN_CFLAGS) -Wno-vla \
	-D_GNU_SOURCE -U_FORTIFY_SOURCE -fno-strict-aliasing -o $@ $(filter-out %.h,$^)
sim_sources = $(addprefix $(srcdir)/test/sim/,gate.S gate.h text.c world.c world.h $(1))

test/sim/libsim.so: $(call sim_sources,library.h clock.c control.c disk.c host.c net.c process.c \
		scheduler.c stat.c timer.c trace.c trap.c wait.c)
	$(SIM_COMPILE) -fPIC -fvisibility=hidden -ffreestanding -fno-stack-protector -shared -Wl,-z,initfirst,-z,now
test/sim/sim: $(call sim_sources,supervisor.h supervisor.c debugger.c sandbox.c scheduler.c)
	$(SIM_COMPILE)
test/sim/router: $(call sim_sources,router.c)
	$(SIM_COMPILE)
endif
