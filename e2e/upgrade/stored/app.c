/*
 * The only program in the recorded images, for x86-64. It has no C library, which keeps the recordings small.
 * Without an argument, it exits with 0. Otherwise, it prints the argument, and sends it to each client of port 7.
 */
enum { WRITE = 1, CLOSE = 3, SOCKET = 41, ACCEPT = 43, BIND = 49, LISTEN = 50, EXIT = 60 };

static long call(long number, long first, long second, long third) {
  __asm__ volatile("syscall" : "+a"(number) : "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
  return number;
}

void run(long count, char *word) {
  /* A sockaddr_in for 0.0.0.0:7. */
  static const char address[16] = {2, 0, 0, 7};
  if (count < 2) call(EXIT, 0, 0, 0);
  long length = 0;
  while (word[length]) length++;
  word[length++] = '\n';
  long server = call(SOCKET, 2, 1, 0);
  if (call(BIND, server, (long)address, sizeof address) || call(LISTEN, server, 16, 0)) call(EXIT, 1, 0, 0);
  call(WRITE, 1, (long)word, length);
  for (;;) {
    long client = call(ACCEPT, server, 0, 0);
    call(WRITE, client, (long)word, length);
    call(CLOSE, client, 0, 0);
  }
}

__asm__(".globl _start; _start: mov (%rsp), %rdi; mov 16(%rsp), %rsi; call run");
