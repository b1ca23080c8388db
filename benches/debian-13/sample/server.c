// Answers each line with `granted` if it is the password. Usage: sample PORT
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

__attribute__((noinline)) int is_password(const char *word) {
  return strncmp(word, "secret", strlen(word)) == 0;
}

int main(int argc, char **argv) {
  if (argc != 2) return 2;
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[1])), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (void *)&address, sizeof address) || listen(listener, 16)) return 1;
  for (;;) {
    int client = accept(listener, 0, 0);
    if (fork() == 0) {
      char word[64];
      FILE *lines = fdopen(client, "r");
      while (fscanf(lines, "%63s", word) == 1) dprintf(client, is_password(word) ? "granted\n" : "denied\n");
      return 0;
    }
    close(client);
  }
}
