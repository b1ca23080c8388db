/* Four nodes in one process take a rule through call-off, activation, a restart and a handshake.
 * It is valid as C and as C++. The nodes keep their files in the working directory. */
#define _POSIX_C_SOURCE 200809L
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "suture-activation.h"

#define NODES 4
#define CHECK(condition)                                                                            \
    do {                                                                                            \
        if (!(condition)) {                                                                         \
            fprintf(stderr, "line %d: %s (%s)\n", __LINE__, #condition, suture_activation_error()); \
            exit(1);                                                                                \
        }                                                                                           \
    } while (0)
#define FAILS(condition, text) CHECK((condition) && strstr(suture_activation_error(), text))

static struct process {
    const char *name;
    bool patched, disk_full;
    suture_activation *node;
} group[NODES] = {{"a", true, false, NULL}, {"b", true, false, NULL}, {"c", true, false, NULL}, {"d", false, false, NULL}};
static uint64_t height = 1;

static suture_activation_bytes bytes(const void *data, size_t size) {
    suture_activation_bytes result = {data, size};
    return result;
}

static int store(void *context, const void *data, size_t size) {
    struct process *process = (struct process *)context;
    if (process->disk_full) return -1;
    FILE *file = fopen("new", "wb");
    CHECK(file && fwrite(data, 1, size, file) == size && !fflush(file) && !fsync(fileno(file)) && !fclose(file));
    return rename("new", process->name);
}

static size_t support(void *context, suture_activation_range *ranges) {
    suture_activation_range rule = {"rule", 1, 2};
    ranges[0] = rule;
    return ((struct process *)context)->patched ? 1 : 0;
}

static suture_activation_host host_of(struct process *process) {
    suture_activation_host host = {bytes("test", 4), bytes(process->name, 1), 1, process, store, support};
    return host;
}

static void start(struct process *process) {
    char stored[SUTURE_ACTIVATION_NODE_BYTES_MAX];
    suture_activation_host host = host_of(process);
    FILE *file = fopen(process->name, "rb");
    size_t size = file ? fread(stored, 1, sizeof stored, file) : 0;
    suture_activation_close(process->node);
    CHECK((process->node = suture_activation_open(&host, file ? stored : NULL, size)));
    if (file) fclose(file);
}

static bool answers(int member, const char *request, const char *expected) {
    char reply[SUTURE_ACTIVATION_LINE_MAX];
    ptrdiff_t size = suture_activation_handle(group[member].node, request, strlen(request), reply, sizeof reply);
    CHECK(size > 0 && reply[size - 1] == '\n');
    printf("%.*s", (int)size, reply);
    return (size_t)size >= strlen(expected) && !memcmp(reply, expected, strlen(expected));
}

static void decide(void) {
    char records[NODES][SUTURE_ACTIVATION_SIGNAL_BYTES_MAX];
    suture_activation_member members[NODES];
    suture_activation_signed signals[NODES + 1] = {{bytes("d", 1), bytes("junk", 4)}};
    suture_activation_block block = {height++, 0, 0, members, NODES, signals, 1};
    CHECK(!suture_activation_wants(group[0].node, &signals[0]));
    for (int i = 0; i < NODES; i++) {
        members[i].id = bytes(group[i].name, 1);
        members[i].power = 10;
        ptrdiff_t size = suture_activation_signal(group[i].node, 0, records[i], sizeof records[i]);
        CHECK(size >= 0 && suture_activation_signal(group[i].node, 1, NULL, 0) == 0);
        if (size == 0) continue;
        suture_activation_signed signal = {members[i].id, bytes(records[i], (size_t)size)};
        CHECK(suture_activation_wants(group[0].node, &signal));
        signals[block.signal_count++] = signal;
    }
    for (int i = 0; i < NODES; i++) {
        CHECK(suture_activation_check(group[i].node) == 0);
        CHECK(!suture_activation_is_active(suture_activation_current(group[i].node), "rule", 1));
        CHECK(suture_activation_apply(group[i].node, &block) == 0);
    }
    FAILS(suture_activation_apply(group[0].node, &block) == -1, "is not the next one");
}

static void activation(void) {
    CHECK(answers(3, "arm rule 1 height 5 67 2\n", "refused unsupported: "));
    for (int i = 0; i < 3; i++) CHECK(answers(i, "commit rule 1 height 5 67 2\n", "standing committed 5 1 supported\n"));
    decide();
    for (int i = 0; i < 3; i++) CHECK(answers(i, "call-off rule 1 height 5 67 2\n", "standing committed 5 2"));
    decide();
    CHECK(answers(3, "status rule 1 height\n", "standing called-off 5 3 unsupported\n"));

    group[0].disk_full = true;
    CHECK(answers(0, "commit rule 1 height 8 67 2\n", "refused not-stored: "));
    group[0].disk_full = false;
    for (int i = 0; i < 3; i++) CHECK(answers(i, "commit rule 1 height 8 67 2\n", "standing committed 8 3"));
    static char ledger[SUTURE_ACTIVATION_LEDGER_BYTES_MAX];
    ptrdiff_t size = suture_activation_save(group[1].node, ledger, sizeof ledger);
    start(&group[0]);
    FAILS(suture_activation_load(group[0].node, ledger, (size_t)size - 1) == -1, "damaged");
    CHECK(suture_activation_load(group[0].node, ledger, (size_t)size) == 0);
    while (height < 8) decide();

    CHECK(suture_activation_is_active(suture_activation_current(group[0].node), "rule", 1));
    CHECK(!suture_activation_is_active(suture_activation_current(group[0].node), "rule", 2));
    FAILS(suture_activation_check(group[3].node) == -1, "version 1 of rule is active since height 8");
    CHECK(answers(3, "status rule 1 height\n", "standing stopped 8 8 unsupported\n"));
    group[3].patched = true;
    CHECK(suture_activation_check(group[3].node) == 0);
}

static void flag(void) {
    char flag[SUTURE_ACTIVATION_RULES_BYTES_MAX];
    size_t size = (size_t)suture_activation_flag(group[0].node, flag, sizeof flag);
    start(&group[3]);
    const suture_activation_rules *rules = suture_activation_obey(group[3].node, flag, size);
    CHECK(rules && suture_activation_is_active(rules, "rule", 1));
    group[3].patched = false;
    FAILS(!suture_activation_obey(group[3].node, flag, size), "the running code lacks it");
}

static int handshake(int peer, const uint8_t *answered, suture_activation_agreed *features) {
    static const uint8_t sent[SUTURE_ACTIVATION_NONCE_BYTES] = {1}, received[SUTURE_ACTIVATION_NONCE_BYTES] = {2};
    char own[SUTURE_ACTIVATION_OFFER_BYTES_MAX], theirs[SUTURE_ACTIVATION_OFFER_BYTES_MAX];
    ptrdiff_t own_size = suture_activation_offer(group[0].node, received, own, sizeof own);
    ptrdiff_t their_size = suture_activation_offer(group[peer].node, answered ? answered : sent, theirs, sizeof theirs);
    CHECK(own_size > 0 && their_size > 0);
    return suture_activation_negotiate(bytes(own, (size_t)own_size), bytes(theirs, (size_t)their_size),
                                       bytes(group[peer].name, 1), sent, features, 2);
}

static void peers(void) {
    const uint8_t old[SUTURE_ACTIVATION_NONCE_BYTES] = {9};
    suture_activation_agreed features[2] = {{"rule", false, 0}, {"other", true, 0}};
    CHECK(handshake(1, NULL, features) == 0 && features[0].agreed && features[0].version == 2 && !features[1].agreed);
    FAILS(handshake(1, old, features) == -1, "replay");
    CHECK(handshake(3, NULL, features) == 0 && !features[0].agreed);
    CHECK(suture_activation_raise_floor(group[0].node, "rule", 1) == 0);
    start(&group[0]);
    FAILS(handshake(3, NULL, features) == -1, "the peer is below the floor");
}

static void mistakes(void) {
    char small[8];
    const char *arm = "arm rule 2 height 50 67 2";
    FAILS(suture_activation_handle(group[1].node, arm, strlen(arm), small, sizeof small) == -1, "too small");
    CHECK(answers(1, "status rule 2 height", "standing unarmed none"));
    CHECK(answers(1, "", "refused malformed: "));
    FAILS(suture_activation_save(group[1].node, small, sizeof small) == -1, "too small");
    FAILS(suture_activation_raise_floor(group[1].node, "Rule", 1) == -1, "the feature must be");
    suture_activation_host host = host_of(&group[1]);
    FAILS(!suture_activation_open(&host, "", 0), "damaged");
    host.store = NULL;
    FAILS(!suture_activation_open(&host, NULL, 0), "must set");
}

int main(void) {
    for (int i = 0; i < NODES; i++) start(&group[i]);
    activation();
    flag();
    peers();
    mistakes();
    for (int i = 0; i < NODES; i++) suture_activation_close(group[i].node);
    puts("done");
    return 0;
}
