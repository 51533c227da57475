/*
 * A disk with a volatile write cache: volatile-disk IMAGE SEED PERCENT JOURNAL_START JOURNAL_END
 *
 * Serves the mounted FUSE connection on descriptor 3. After SIGUSR1, the power fails during one of the
 * next flushes, since a cut at a random time rarely finds anything in the cache. Each cached sector
 * then reaches the image with a probability of PERCENT, one more is written only in part, and all later
 * writes fail. The program reports the cut as a line of JSON. After SIGUSR2, it ignores flushes.
 */
#include "../../../../bench/lib/native/fuse-disk.h"
#include <signal.h>

enum { sector_bytes = 512, max_spared_flushes = 8 };
/* The superblocks lie below this offset. No file system mounts if its superblock is torn. */
enum { superblocks_end = 68 * 1024 };

struct cached_write {
	off_t offset;
	size_t size;
	char *before, *after;
};

static struct cached_write *cache;
static size_t cached;
/* A sector in this range is kept or lost, but never torn. */
static off_t journal_start, journal_end;
static int percent, spared_flushes, is_off;
static volatile sig_atomic_t is_failing, ignores_flushes;

static void require(int condition)
{
	if (!condition) perror("volatile-disk"), exit(1);
}

static void put(const char *data, size_t size, off_t offset)
{
	require(pwrite(disk, data, size, offset) == (ssize_t)size);
}

static int before_write(const char *data, size_t size, off_t offset)
{
	if (is_off) return EIO;
	char *both = malloc(2 * size);
	cache = realloc(cache, (cached + 1) * sizeof *cache);
	require(both && cache && pread(disk, both, size, offset) == (ssize_t)size);
	cache[cached++] = (struct cached_write){offset, size, both, memcpy(both + size, data, size)};
	return 0;
}

static void cut_power(void)
{
	int kept = 0, lost = 0, torn = 0;
	for (size_t i = cached; i-- > 0;) put(cache[i].before, cache[i].size, cache[i].offset);
	for (struct cached_write *one = cache; one < cache + cached; one++) {
		int is_atomic = one->offset < superblocks_end;
		int is_journal = one->offset >= journal_start && one->offset < journal_end;
		int is_interrupted = one == cache + cached - 1 && !is_atomic && !is_journal && percent > 0;
		size_t step = is_atomic ? one->size : sector_bytes;
		for (size_t at = 0; at < one->size; at += step) {
			int differs = memcmp(one->before + at, one->after + at, step) != 0;
			if (rand() % 100 < percent) {
				put(one->after + at, step, one->offset + at);
				kept += differs;
			} else if (is_interrupted && differs && !torn) {
				put(one->after + at, 1 + rand() % (sector_bytes - 1), one->offset + at);
				torn++;
			} else {
				lost += differs;
			}
		}
	}
	is_off = 1;
	printf("{\"keptSectors\":%d,\"lostSectors\":%d,\"tornSectors\":%d}\n", kept, lost, torn);
	fflush(stdout);
}

static int flush(void)
{
	if (!is_off && is_failing && cached > 0 && spared_flushes-- == 0) cut_power();
	if (is_off) return EIO;
	while (!ignores_flushes && cached > 0) free(cache[--cached].before);
	return 0;
}

static void on_signal(int number)
{
	if (number == SIGUSR1) is_failing = 1;
	else ignores_flushes = 1;
}

int main(int argc, char **argv)
{
	if (argc != 6) return 2;
	kernel = 3;
	require((disk = open(argv[1], O_RDWR)) >= 0);
	srand(atoi(argv[2]));
	percent = atoi(argv[3]);
	journal_start = atoll(argv[4]);
	journal_end = atoll(argv[5]);
	spared_flushes = rand() % max_spared_flushes;
	signal(SIGUSR1, on_signal);
	signal(SIGUSR2, on_signal);
	return serve_until_unmounted();
}
