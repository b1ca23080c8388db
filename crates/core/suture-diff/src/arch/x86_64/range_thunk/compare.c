// Runs pairs of code pieces from the same registers and memory, and reports the pairs whose
// results differ. Each piece ends with a jump that leads back here.
#include <setjmp.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum { CODE = 0x10000000, OBJECTS = 0x20000000, OBJECT = OBJECTS + 0x400, WORD = OBJECTS + 0x3000, DONE = OBJECTS + 0x3008,
       TARGET = OBJECTS + 0x3800, PAGES = 0x4000, OBJECTS_LEN = 0x2000, STACK_LEN = 0x2000, RED_ZONE = 128, ROOM = 128 };

struct state {
	uint64_t registers[16], flags;
	uint8_t extended[4096] __attribute__((aligned(64)));
};
struct state before, after;
uint64_t own_stack;
void run(void);

// All general registers by number, the flags, and the xsave area.
asm(".globl run\nrun:\n push %rbp; push %rbx; push %r12; push %r13; push %r14; push %r15\n mov %rsp, own_stack\n"
    " mov $7, %eax; xor %edx, %edx; xrstor before+192\n push before+128; popf\n"
    " mov before+8, %rcx; mov before+16, %rdx; mov before+24, %rbx; mov before+32, %rsp; mov before+40, %rbp; mov before+48, %rsi\n"
    " mov before+56, %rdi; mov before+64, %r8; mov before+72, %r9; mov before+80, %r10; mov before+88, %r11; mov before+96, %r12\n"
    " mov before+104, %r13; mov before+112, %r14; mov before+120, %r15; mov before, %rax\n jmp *0x10000ff8\n"
    "done:\n mov %rax, after; mov %rcx, after+8; mov %rdx, after+16; mov %rbx, after+24; mov %rsp, after+32; mov %rbp, after+40\n"
    " mov %rsi, after+48; mov %rdi, after+56; mov %r8, after+64; mov %r9, after+72; mov %r10, after+80; mov %r11, after+88\n"
    " mov %r12, after+96; mov %r13, after+104; mov %r14, after+112; mov %r15, after+120\n mov own_stack, %rsp\n pushf; pop after+128\n"
    " mov $7, %eax; xor %edx, %edx; xsave after+192; xrstor before+192; cld\n"
    " pop %r15; pop %r14; pop %r13; pop %r12; pop %rbx; pop %rbp; ret\n");
extern char done[];

static sigjmp_buf out;
static void fault(int signal) { siglongjmp(out, signal); }

static uint8_t stack[STACK_LEN] __attribute__((aligned(64)));
static uint8_t *const top = stack + STACK_LEN / 2;

// Small numbers in address registers, or large ones in all others.
static void prepare(int is_large)
{
	uint64_t *words = (uint64_t *)(uintptr_t)OBJECTS;
	for (int i = 0; i < OBJECTS_LEN / 8; i++)
		words[i] = 0x3ff8000000000011 + i * 0x0001000100010003;
	for (int i = 0; i < STACK_LEN; i++)
		stack[i] = i * 7;
	for (int i = 0; i < 16; i++)
		before.registers[i] = is_large ? 0x8123456789abcdef - i * 0x1111111111111 : 5 + i;
	before.registers[2] = 0;
	before.registers[3] = 0x80, before.registers[6] = 0x40;
	before.registers[4] = (uintptr_t)top;
	before.flags = is_large ? 0x202 : 0xad7;
	memset(before.extended, 0, sizeof before.extended);
	*(uint16_t *)before.extended = 0x37f;
	*(uint32_t *)(before.extended + 24) = 0x1f80;
	before.extended[512] = 7;
	for (int i = 0; i < 256; i++)
		before.extended[160 + i] = before.extended[576 + i] = i % 8 == 7 ? 0x3f : i;
}

static int run_guarded(const uint8_t *code, uint64_t target)
{
	memcpy((void *)(uintptr_t)CODE, code, ROOM);
	memset(&after, 0, sizeof after);
	if (target) {
		*(uint64_t *)(uintptr_t)(OBJECT) = *(uint64_t *)(uintptr_t)(OBJECT + 0x200) = target;
		*(uint64_t *)top = (uintptr_t)done;
	}
	int signal = sigsetjmp(out, 1);
	if (signal == 0)
		run();
	// Ignore the x87 instruction and operand pointers.
	memset(after.extended + 6, 0, 18);
	return signal;
}

struct pair {
	char name[64];
	uint64_t changes_r11, target, undefined_flags;
	uint8_t original[ROOM], changed[ROOM];
};

int main(int count, char **arguments)
{
	static uint8_t objects[OBJECTS_LEN], old_stack[STACK_LEN];
	static struct state expected;
	static struct pair pair;
	static uint8_t signal_stack[1 << 16];
	const int signals[] = { SIGILL, SIGFPE, SIGSEGV, SIGBUS, SIGTRAP };
	int ran = 0, protection = PROT_READ | PROT_WRITE | PROT_EXEC, how = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
	stack_t other = { .ss_sp = signal_stack, .ss_size = sizeof signal_stack };
	FILE *pairs = fopen(arguments[count - 1], "r");
	sigaltstack(&other, NULL);
	for (int i = 0; i < 5; i++) {
		struct sigaction action = { .sa_handler = fault, .sa_flags = SA_ONSTACK | SA_NODEFER };
		sigaction(signals[i], &action, NULL);
	}
	mmap((void *)(uintptr_t)CODE, 4096, protection, how, -1, 0);
	mmap((void *)(uintptr_t)OBJECTS, PAGES, protection, how, -1, 0);
	*(uint64_t *)(uintptr_t)(CODE + 0xff8) = CODE;
	*(uint64_t *)(uintptr_t)WORD = OBJECT;
	*(uint64_t *)(uintptr_t)DONE = (uintptr_t)done;
	// push (%rsp); pop OBJECT+8; ret: remembers where it was called from.
	memcpy((void *)(uintptr_t)TARGET, "\xff\x34\x24\x8f\x04\x25\x08\x04\x00\x20\xc3", 11);
	while (fread(&pair, sizeof pair, 1, pairs) == 1) {
		int runs = 0;
		for (int is_large = 0; is_large < 2; is_large++) {
			prepare(is_large);
			if (run_guarded(pair.original, pair.target) != 0)
				continue;
			runs = 1;
			expected = after;
			memcpy(objects, (void *)(uintptr_t)OBJECTS, OBJECTS_LEN);
			memcpy(old_stack, stack, STACK_LEN);
			prepare(is_large);
			int signal = run_guarded(pair.changed, pair.target);
			if (pair.changes_r11)
				after.registers[11] = expected.registers[11];
			int area = STACK_LEN / 2 - RED_ZONE;
			const char *what = signal ? "ends with a signal"
				: memcmp(after.registers, expected.registers, sizeof after.registers) ? "registers"
				: (after.flags ^ expected.flags) & ~pair.undefined_flags ? "flags"
				: memcmp(after.extended, expected.extended, sizeof after.extended) ? "vector registers"
				: memcmp(objects, (void *)(uintptr_t)OBJECTS, OBJECTS_LEN) ? "memory"
				: memcmp(old_stack + area, stack + area, STACK_LEN - area) ? "stack" : NULL;
			if (what)
				printf("%s: %s\n", pair.name, what);
		}
		ran += runs;
	}
	printf("%d\n", ran);
	return 0;
}
