/* world.c - maps the shared memory, and draws random numbers from the seed */
#include <fcntl.h>
#include <sys/mman.h>

#include "world.h"

struct world *world;

void give_up(const char *reason)
{
	char line[256];

	SYS(write, 2, line, put_text(put_text(put_text(line, "sim: "), reason), "\n") - line);
	__builtin_trap();
}

void world_map(void)
{
	long fd = SYS(open, WORLD_FILE, O_RDWR);

	if (fd < 0)
		give_up("cannot open " WORLD_FILE);
	world = (struct world *)SYS(mmap, 0, sizeof *world, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	SYS(close, fd);
}

void world_seed(void)
{
	uint64_t rng = world->seed;

	world->schedule_rng = roll(&rng);
	world->entropy_rng = roll(&rng);
	world->net_rng = roll(&rng);
	world->disk_rng = roll(&rng);
	world->hash = 0;
	world->calls = 0;
}

/* The generator SplitMix64. */
uint64_t roll(uint64_t *rng)
{
	uint64_t z = *rng += 0x9e3779b97f4a7c15;

	z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
	z = (z ^ z >> 27) * 0x94d049bb133111eb;
	return z ^ z >> 31;
}

int64_t roll_duration(uint64_t *rng, int64_t most)
{
	most >>= roll(rng) % 8;
	return roll(rng) % (most + 1);
}
