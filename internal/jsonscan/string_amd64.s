#include "textflag.h"

// The five bytes that have a short escape differ in their low four bits, which index two tables. The first has the
// byte itself, and elsewhere one that cannot match. The second turns a control character into its letter, by XOR.
DATA tables<>+0(SB)/8, $0x00000000002200ff
DATA tables<>+8(SB)/8, $0x00000d5c000a0900
DATA tables<>+16(SB)/8, $0
DATA tables<>+24(SB)/8, $0x00007f0000647d00
DATA tables<>+32(SB)/2, $0x5c1f // the last control character, and the backslash
GLOBL tables<>(SB), RODATA|NOPTR, $34

// SPREAD writes the eight bytes in text with their backslashes, and takes their bits out of AX.
#define SPREAD(text) \
	MOVBLZX AX, BX \
	SHRL    $8, AX \
	SHLL    $4, BX \
	VPSHUFB (R8)(BX*1), text, text \
	VMOVDQU text, (DI)(CX*1) \
	POPCNTL BX, BX \
	ADDL    $8, BX \
	ADDQ    BX, CX

// func escapeAVX2(dst, src []byte, shuffles *[256][16]byte) (written, read int)
TEXT ·escapeAVX2(SB), NOSPLIT, $0-72
	MOVQ           dst_base+0(FP), DI
	MOVQ           dst_len+8(FP), R9
	MOVQ           src_base+24(FP), SI
	MOVQ           src_len+32(FP), R10
	MOVQ           shuffles+48(FP), R8
	VBROADCASTI128 tables<>+0(SB), Y8
	VBROADCASTI128 tables<>+16(SB), Y9
	VPBROADCASTB   tables<>+32(SB), Y10
	VPBROADCASTB   tables<>+33(SB), Y11
	SUBQ           $64, R9              // a block writes no more than that
	SUBQ           $32, R10
	XORL           CX, CX               // written
	XORL           DX, DX               // read

block:
	CMPQ         CX, R9
	JGT          done
	CMPQ         DX, R10
	JGT          done
	VMOVDQU      (SI)(DX*1), Y0
	VPSHUFB      Y0, Y8, Y1
	VPCMPEQB     Y0, Y1, Y1  // which have a short escape
	VPMINUB      Y0, Y10, Y2
	VPCMPEQB     Y0, Y2, Y2  // which are control characters
	VPTEST       Y2, Y1
	JCC          done        // one of those has none
	VPMOVMSKB    Y1, AX
	VPSHUFB      Y0, Y9, Y2
	VPAND        Y1, Y2, Y2
	VPXOR        Y2, Y0, Y0
	VPUNPCKHQDQ  Y11, Y0, Y1 // bytes 8 to 15 and 24 to 31, each followed by backslashes
	VPUNPCKLQDQ  Y11, Y0, Y0 // bytes 0 to 7 and 16 to 23
	VEXTRACTI128 $1, Y0, X2
	VEXTRACTI128 $1, Y1, X3
	SPREAD(X0)
	SPREAD(X1)
	SPREAD(X2)
	SPREAD(X3)
	ADDQ         $32, DX
	JMP          block

done:
	VZEROUPPER
	MOVQ CX, written+56(FP)
	MOVQ DX, read+64(FP)
	RET
