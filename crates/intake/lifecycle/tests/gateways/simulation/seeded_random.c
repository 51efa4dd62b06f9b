/* Replaces the kernel's random numbers by ones that follow from ZEN_GATEWAY_SEED. Only repeatable.rs loads it. */

#include <stdlib.h>
#include <sys/random.h>

/* Each thread has its own sequence, so that the test harness takes nothing from that of the simulation. */
static _Thread_local unsigned short state[3];
static _Thread_local int is_seeded;

ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    (void)flags;
    if (!is_seeded) {
        const char *text = getenv("ZEN_GATEWAY_SEED");
        unsigned long long seed = text ? strtoull(text, NULL, 10) : 0;
        for (int word = 0; word < 3; word++) {
            state[word] = (unsigned short)(seed >> (16 * word));
        }
        is_seeded = 1;
    }
    unsigned char *bytes = buffer;
    for (size_t index = 0; index < length; index++) {
        /* The highest of its 31 bits are the most random. */
        bytes[index] = (unsigned char)(nrand48(state) >> 23);
    }
    return (ssize_t)length;
}
