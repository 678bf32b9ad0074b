#include "textflag.h"

#define SYS_write 64
#define SYS_exit_group 94
#define BUS_ADRERR 2

// func handlePC() uint64
TEXT ·handlePC(SB), NOSPLIT, $0-8
	MOVD	$·handle(SB), R0
	MOVD	R0, ret+0(FP)
	RET

// The kernel calls it with the signal's number in R0, siginfo_t in R1 and the context in R2.
TEXT ·handle(SB), NOSPLIT|NOFRAME, $0
	MOVW	8(R1), R8 // si_code
	CMPW	$BUS_ADRERR, R8
	BEQ	exit
	MOVD	·goHandler(SB), R8
	JMP	(R8)
exit:
	MOVD	$2, R0
	MOVD	·message(SB), R1
	MOVD	·messageLen(SB), R2
	MOVD	$SYS_write, R8
	SVC
	MOVD	·exitCode(SB), R0
	MOVD	$SYS_exit_group, R8
	SVC
	BRK
