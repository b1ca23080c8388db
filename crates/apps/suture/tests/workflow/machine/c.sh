# A daemon in C.
# shellcheck shell=bash

# Usage: c_source ANSWER   Prints a daemon that answers on port 7001, or on the port in its argument.
c_source() {
  cat << END
#include <arpa/inet.h>
#include <stdlib.h>
#include <unistd.h>

__attribute__((noinline)) void serve(int client) {
  send(client, "$1\n", sizeof "$1", MSG_NOSIGNAL);
  close(client);
}

int main(int argc, char **argv) {
  struct sockaddr_in address = {AF_INET, htons(argc > 1 ? atoi(argv[1]) : 7001), {htonl(INADDR_LOOPBACK)}};
  int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(listener, (void *)&address, sizeof address) || listen(listener, 16)) return 1;
  for (;;) serve(accept(listener, 0, 0));
}
END
}

# Usage: c_daemon FILE ANSWER
c_daemon() { c_source "$2" | cc -O2 -o "$1" -x c -; }
