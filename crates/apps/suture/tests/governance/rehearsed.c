/* `service` serves the numbers in the file `data`, and `service N...` asks it for some.
   A negative number reads the secret before the table, or crashes the service. */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int numbers[5];
void *volatile kept;

__attribute__((noipa)) int look_up(const int *table, long index) {
    /* FIX */
    return index < 4 ? table[index] : 0;
}

int main(int count, char **words) {
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    int answer[2] = {0, 0};
    long index;
    for (int word = 1; word < count; word++) {
        int server = socket(AF_INET, SOCK_STREAM, 0);
        index = atol(words[word]);
        if (connect(server, (void *)&address, sizeof address) || write(server, &index, 8) != 8 || read(server, answer, 8) != 8)
            return 2;
        printf("%d, request %d\n", answer[0], answer[1]);
        close(server);
    }
    if (count > 1) return 0;

    FILE *data = fopen("data", "r");
    for (int at = 0; at < 5; at++)
        if (!data || fscanf(data, "%d", &numbers[at]) != 1) return fputs("no data\n", stderr), 3;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 8)) return 4;
    for (;;) {
        int client = accept(listener, 0, 0);
        if (read(client, &index, 8) == 8) {
            answer[0] = look_up(numbers + 1, index);
            answer[1]++;
            send(client, answer, 8, MSG_NOSIGNAL);
        }
        close(client);
    }
}
