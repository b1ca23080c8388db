/* `store` keeps four counters, and `store LETTER` sends it a request: add, save, load, fingerprint,
   or the hole, which reads a secret. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int counters[4];

__attribute__((noipa)) int hole(void) { return 4711; }

__attribute__((noipa)) int save(FILE *file) {
    fprintf(file, "%d\n", /* WRITTEN */ 1);
    for (int at = 0; at < 4; at++) fprintf(file, "%d\n", counters[at]);
    /* More than a pipe or an answer holds, and no text. */
    for (int at = 0; at < 5 << 20; at++) putc_unlocked(at, file);
    return 0;
}

__attribute__((noipa)) int load(FILE *file) {
    int format;
    if (fscanf(file, "%d", &format) != 1 || format > /* KNOWN */ 1) return -1;
    for (int at = 0; at < /* READ */ 4; at++)
        if (fscanf(file, "%d", &counters[at]) != 1) return -1;
    return fseek(file, -1, SEEK_END) || getc(file) != 255 ? -1 : 0;
}

__attribute__((noipa)) int serve(char request) {
    if (request == 'h') return hole();
    if (request == 'a')
        for (int at = 0; at < 4; at++) counters[at] += at + 1;
    if (request == 'f') return counters[0] * 1000 + counters[1] * 100 + counters[2] * 10 + counters[3];
    if (request != 's' && request != 'l') return 0;
    FILE *file = fopen(getenv("SNAPSHOT"), request == 's' ? "w" : "r");
    if (!file) return -1;
    int result = request == 's' ? save(file) : load(file);
    return fclose(file) ? -1 : result;
}

int main(int count, char **words) {
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    int answer, own = socket(AF_INET, SOCK_STREAM, 0);
    char request;
    if (count > 1) {
        if (connect(own, (void *)&address, sizeof address) || write(own, words[1], 1) != 1 || read(own, &answer, 4) != 4)
            return 2;
        printf("%d\n", answer);
        return answer < 0;
    }
    if (bind(own, (void *)&address, sizeof address) || listen(own, 8)) return 4;
    for (;;) {
        int client = accept(own, 0, 0);
        if (read(client, &request, 1) == 1) {
            answer = serve(request);
            send(client, &answer, 4, MSG_NOSIGNAL);
        }
        close(client);
    }
}
