#include "textflag.h"

#define SYS_write 1
#define SYS_exit_group 231
#define BUS_ADRERR 2

// func handlePC() uint64
TEXT ·handlePC(SB), NOSPLIT, $0-8
	LEAQ	·handle(SB), AX
	MOVQ	AX, ret+0(FP)
	RET

// The kernel calls it with the signal's number in DI, siginfo_t in SI and the context in DX.
TEXT ·handle(SB), NOSPLIT|NOFRAME, $0
	MOVL	8(SI), AX // si_code
	CMPL	AX, $BUS_ADRERR
	JEQ	exit
	MOVQ	·goHandler(SB), AX
	JMP	AX
exit:
	MOVQ	$SYS_write, AX
	MOVQ	$2, DI
	MOVQ	·message(SB), SI
	MOVQ	·messageLen(SB), DX
	SYSCALL
	MOVQ	$SYS_exit_group, AX
	MOVQ	·exitCode(SB), DI
	SYSCALL
	INT	$3
