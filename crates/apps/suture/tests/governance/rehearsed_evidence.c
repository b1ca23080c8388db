/* Serves each connection in a thread, and admits sizes up to three limits. The kernel keeps two of them,
   where no analysis of the code can follow: one for each connection, and one in a file. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#define APART __attribute__((noipa))

long most;

APART void configure(void) { most = /* STARTUP */ 200; }
APART int fits(long size) { return size <= most && size <= /* REQUEST */ 200; }
APART int unused(long size) { return size <= /* UNUSED */ 200; }
APART void greet(int client) { setsockopt(client, IPPROTO_IP, IP_TTL, &(int){/* CONNECTION */ 200}, 4); }
APART void remember(void) { close(open("limit", O_CREAT, /* FILE */ 200)); }

void *serve(void *client) {
    char line[32] = "";
    while (read((long)client, line, sizeof line - 1) > 0) {
        int size = atoi(line), limit;
        struct stat file;
        getsockopt((long)client, IPPROTO_IP, IP_TTL, &limit, &(socklen_t){4});
        remember();
        stat("limit", &file);
        int is_admitted = size < 0 ? unused(size) : fits(size) && size <= limit && size <= (file.st_mode & 0777);
        send((long)client, is_admitted ? "1\n" : "0\n", 2, MSG_NOSIGNAL);
    }
    close((long)client);
    return 0;
}

int main(void) {
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    umask(0);
    configure();
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 8)) return 1;
    for (;;) {
        long client = accept(listener, 0, 0);
        pthread_t thread;
        greet(client);
        pthread_create(&thread, 0, serve, (void *)client);
        pthread_detach(thread);
    }
}
