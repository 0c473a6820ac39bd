//go:build !purego

#include "go_asm.h"
#include "textflag.h"

#define OUT      R8
#define AT       DI
#define OUT_LAST R9
#define SRC      SI // the element
#define SRC_LAST R10
#define MEANINGS R11
#define TAG      AX
#define SIZE     BX
#define FROM     DX
#define THREE    R13

// func decodeElements(out *byte, at, outLast int, src *byte, srcLast int, t *[256]tagMeaning) (reached, read int)
TEXT ·decodeElements(SB), NOSPLIT, $0-64
	MOVQ    out+0(FP), OUT
	MOVQ    at+8(FP), AT
	MOVQ    outLast+16(FP), OUT_LAST
	MOVQ    src+24(FP), SRC
	MOVQ    srcLast+32(FP), SRC_LAST
	MOVQ    t+40(FP), MEANINGS
	ADDQ    OUT, AT
	ADDQ    OUT, OUT_LAST
	ADDQ    SRC, SRC_LAST
	MOVBLZX (SRC), TAG
	MOVL    $3, THREE
	PCALIGN $64

element:
	MOVL    1(SRC), CX
	ANDL    tagMeaning_mask(MEANINGS)(TAG*8), CX
	ORW     tagMeaning_high(MEANINGS)(TAG*8), CX
	MOVWLZX tagMeaning_size(MEANINGS)(TAG*8), SIZE
	CMPL    CX, SIZE
	JCS     stop
	MOVQ    AT, FROM
	SUBQ    CX, FROM
	CMPQ    FROM, OUT
	JLT     stop

	// Each element waits for the tag of the next, so the way there is computed, not looked up. R12 becomes the element's
	// size less two: tag>>2 for a literal, and 0, 1 or 3 for the copies.
	MOVL    TAG, CX
	SHRL    $2, CX
	ANDL    $3, TAG
	LEAL    -1(TAG), R12
	CMOVLNE THREE, CX
	CMOVLPS CX, R12          // the kinds 0 and 3 have an even parity
	LEAQ    1(SRC), CX
	CMOVQEQ CX, FROM
	MOVBLZX 2(SRC)(R12*1), TAG
	LEAQ    2(SRC)(R12*1), SRC

	VMOVDQU (FROM), Y0
	VMOVDQU 32(FROM), Y1
	VMOVDQU Y0, (AT)
	VMOVDQU Y1, 32(AT)
	ADDQ    SIZE, AT
	CMPQ    AT, OUT_LAST
	JHI     stop
	CMPQ    SRC, SRC_LAST
	JLS     element

stop:
	SUBQ OUT, AT
	SUBQ src+24(FP), SRC
	MOVQ AT, reached+48(FP)
	MOVQ SRC, read+56(FP)
	VZEROUPPER
	RET
