/*
 * Delays, drops and rate-limits the IPv4 packets that are routed to the TUN device "shaper", and writes them back. It
 * replaces netem, which not every kernel has. Each host, identified by the last byte of its address, has an uplink and
 * a downlink with a drop-tail queue. Jitter does not reorder the packets between two hosts.
 *
 * Each line on stdin sets "MBIT QUEUE_MS DELAY_MS JITTER_MS LOSS_PERCENT". The program exits when stdin is closed.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define HOSTS 16
#define PACKET_BYTES 1500
#define READS_PER_TURN 256

struct packet {
  struct packet *next;
  double due;
  int size;
  unsigned char bytes[PACKET_BYTES];
};
struct queue {
  struct packet *first, *last;
};

static double mbit, queue_ms, delay_ms, jitter_ms, loss_percent;
static double uplink_free_at[HOSTS], downlink_free_at[HOSTS];
static struct queue paths[HOSTS][HOSTS], downlinks[HOSTS];

static double now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

/* Sends a packet through a link, and appends it to `queue` with an extra delay. Drops it if the link's queue is full. */
static void transmit(struct packet *packet, double *free_at, double extra_ms, struct queue *queue) {
  if (mbit > 0) {
    if (*free_at - packet->due > queue_ms) return free(packet);
    if (*free_at < packet->due) *free_at = packet->due;
    packet->due = *free_at += packet->size * 8 / (mbit * 1e3);
  }
  packet->due += extra_ms;
  packet->next = NULL;
  if (queue->first) queue->last->next = packet;
  else queue->first = packet;
  queue->last = packet;
}

/* Removes the first packet if it is due. Otherwise, lowers `next` to its due time. */
static struct packet *take_due(struct queue *queue, double now, double *next) {
  struct packet *packet = queue->first;
  if (packet && packet->due <= now) {
    queue->first = packet->next;
    return packet;
  }
  if (packet && packet->due < *next) *next = packet->due;
  return NULL;
}

static void receive(int tun) {
  for (int i = 0; i < READS_PER_TURN; i++) {
    struct packet *packet = malloc(sizeof *packet);
    packet->size = read(tun, packet->bytes, PACKET_BYTES);
    if (packet->size < 20 || packet->bytes[0] >> 4 != 4 || drand48() * 100 < loss_percent) return free(packet);
    int from = packet->bytes[15] % HOSTS, to = packet->bytes[19] % HOSTS;
    packet->due = now_ms();
    transmit(packet, &uplink_free_at[from], delay_ms + (2 * drand48() - 1) * jitter_ms, &paths[from][to]);
  }
}

/* Returns the time at which the next packet is due. */
static double deliver(int tun, double now) {
  double next = now + 999;
  struct packet *packet;
  for (int to = 0; to < HOSTS; to++) {
    for (int from = 0; from < HOSTS; from++)
      while ((packet = take_due(&paths[from][to], now, &next))) transmit(packet, &downlink_free_at[to], 0, &downlinks[to]);
    while ((packet = take_due(&downlinks[to], now, &next))) {
      if (write(tun, packet->bytes, packet->size) < 0) perror("link-shaper");
      free(packet);
    }
  }
  return next;
}

int main(void) {
  struct ifreq device = {.ifr_name = "shaper", .ifr_flags = IFF_TUN | IFF_NO_PI};
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &device) < 0) return perror("link-shaper"), 1;
  srand48(getpid());
  setbuf(stdin, NULL);
  for (;;) {
    double wait_ms = deliver(tun, now_ms());
    wait_ms -= now_ms();
    struct timespec wait = {0, wait_ms > 0 ? wait_ms * 1e6 : 0};
    struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {tun, POLLIN, 0}};
    ppoll(inputs, 2, &wait, NULL);
    if (inputs[0].revents && scanf("%lf%lf%lf%lf%lf%*c", &mbit, &queue_ms, &delay_ms, &jitter_ms, &loss_percent) != 5)
      return 0;
    if (inputs[1].revents) receive(tun);
  }
}
