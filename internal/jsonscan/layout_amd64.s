//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// The letters of the escapes \r, \t, \f, \n and \/ differ in their low four bits, which index this table.
DATA bytes<>+0(SB)/8, $0x0066007400720000
DATA bytes<>+8(SB)/8, $0x2f6e000000000000

// A quote, a backslash, the last control character, and what makes the digits the ten lowest signed bytes.
DATA bytes<>+16(SB)/4, $0x501f5c22
DATA bytes<>+20(SB)/1, $0x89 // the highest of those ten

// The bit of lower case, what makes a to f the six lowest signed bytes, and the highest of those.
DATA bytes<>+21(SB)/1, $0x20
DATA bytes<>+22(SB)/2, $0x851f
GLOBL bytes<>(SB), RODATA|NOPTR, $24

#define MESSAGE SI
#define SIZE    DI
#define STEPS   R8
#define SPANS   R9
#define AT      R10 // cursor.at
#define FIRST   R11 // cursor.step
#define ENTERED R12 // cursor.entered
#define STEP    BX  // the one that is being tried
#define FROM    R13 // its value
#define TO      DX
#define ESCAPED R14

#define LETTERS     Y8
#define QUOTES      Y9
#define BACKSLASHES Y10
#define CONTROLS    Y11
#define DIGIT_SHIFT Y12
#define NINES       Y13
#define LOWER_CASE  Y5
#define HEX_SHIFT   Y6
#define SIXES       Y14

// CLASSIFY loads the block at TO into Y0, and marks its quotes in Y1, backslashes in Y2 and control characters in Y3.
#define CLASSIFY \
	VMOVDQU  (MESSAGE)(TO*1), Y0 \
	VPMINUB  Y0, CONTROLS, Y3    \
	VPCMPEQB Y0, QUOTES, Y1      \
	VPCMPEQB Y0, BACKSLASHES, Y2 \
	VPCMPEQB Y0, Y3, Y3

// func stepsAVX2(b *byte, size int, steps *step, spans *Span, c *cursor) (ended bool)
TEXT ·stepsAVX2(SB), NOSPLIT, $0-41
	MOVQ           b+0(FP), MESSAGE
	MOVQ           size+8(FP), SIZE
	MOVQ           steps+16(FP), STEPS
	MOVQ           spans+24(FP), SPANS
	MOVQ           c+32(FP), AX
	MOVQ           cursor_at(AX), AT
	MOVL           cursor_step(AX), FIRST
	MOVQ           cursor_entered(AX), ENTERED
	VBROADCASTI128 bytes<>+0(SB), LETTERS
	VPBROADCASTB   bytes<>+16(SB), QUOTES
	VPBROADCASTB   bytes<>+17(SB), BACKSLASHES
	VPBROADCASTB   bytes<>+18(SB), CONTROLS
	VPBROADCASTB   bytes<>+19(SB), DIGIT_SHIFT
	VPBROADCASTB   bytes<>+20(SB), NINES
	VPBROADCASTB   bytes<>+21(SB), LOWER_CASE
	VPBROADCASTB   bytes<>+22(SB), HEX_SHIFT
	VPBROADCASTB   bytes<>+23(SB), SIXES

next:
	MOVL    FIRST, STEP
	VMOVDQU (MESSAGE)(AT*1), Y7

try:
	IMUL3Q    $step__size, STEP, STEP
	ADDQ      STEPS, STEP
	VPCMPEQB  step_text(STEP), Y7, Y0
	VPMOVMSKB Y0, AX
	ANDNL     step_mask(STEP), AX, AX
	JNZ       other
	MOVBLZX   step_size(STEP), FROM
	ADDQ      AT, FROM
	XORL      ESCAPED, ESCAPED
	CMPB      step_kind(STEP), $const_textFollows
	JCC       noValue
	MOVL      (MESSAGE)(FROM*1), AX
	CMPB      AX, $'"'
	JNE       noString

	// Most strings end in their first block, without an escape. Where the next step begins depends only on the
	// quotes; the rest is checked meanwhile.
	LEAQ      1(FROM), TO
	CLASSIFY
	VPMOVMSKB Y1, AX
	VPOR      Y2, Y3, Y4
	VPMOVMSKB Y4, CX
	BLSMSKL   AX, R15                // the bytes up to the first quote
	JCS       longString
	TESTL     R15, CX
	JNZ       longString
	TZCNTL    AX, AX
	LEAQ      2(FROM)(AX*1), TO

matched:
	CMPQ  TO, SIZE
	JHI   stop
	MOVQ  step_enters(STEP), AX
	TESTQ AX, ENTERED
	JNZ   stop
	ORQ   AX, ENTERED
	MOVL  step_slot(STEP), AX
	IMUL3Q $Span__size, AX, AX
	MOVQ  FROM, Span_From(SPANS)(AX*1)
	MOVQ  TO, Span_To(SPANS)(AX*1)
	MOVB  ESCAPED, Span_Escaped(SPANS)(AX*1)
	MOVQ  TO, AT
	MOVL  step_next(STEP), FIRST
	JMP   next

other:
	MOVL  step_other(STEP), STEP
	TESTL STEP, STEP
	JNZ   try
	JMP   stop

noString:
	MOVQ FROM, TO
	CMPB AX, $'9'
	JHI  word
	CMPB AX, $'-'
	JNE  digits
	INCQ TO
	SHRL $8, AX

digits:
	VPADDB    (MESSAGE)(TO*1), DIGIT_SHIFT, Y0
	VPCMPGTB  NINES, Y0, Y0
	VPMOVMSKB Y0, CX                 // the bytes that are no digits
	ROLW      $8, AX
	SUBW      $0x3030, AX
	CMPW      AX, $10
	JCS       stop                   // a zero and another digit
	TESTL     $1, CX
	JNZ       stop
	TZCNTL    CX, AX
	JCS       stop
	LEAQ      (MESSAGE)(TO*1), R15
	CMPB      (R15)(AX*1), $'.'
	JNE       numberEnds
	BLSRL     CX, CX
	INCL      AX
	BTL       AX, CX
	JCS       stop                   // no digit follows the point
	TZCNTL    CX, AX
	JCS       stop

numberEnds:
	ADDQ    AX, TO
	MOVBLZX (R15)(AX*1), AX
	ORL     $0x20, AX
	CMPL    AX, $'e'
	JNE     matched
	JMP     stop

word:
	// Without a branch between the three, which nothing could predict.
	XORL    CX, CX
	CMPL    AX, $0x736c6166          // fals
	SETEQ   CX
	LEAQ    4(FROM)(CX*1), TO
	CMPB    4(MESSAGE)(FROM*1), $'e'
	SETEQ   R15
	ANDB    R15, CX
	CMPL    AX, $0x65757274          // true
	SETEQ   R15
	ORB     R15, CX
	CMPL    AX, $0x6c6c756e          // null
	SETEQ   R15
	ORB     R15, CX
	JNZ     matched
	JMP     stop

longString:
	XORL R15, R15                    // 1 if the block before has ended with a backslash

block:
	// An escape takes no branch: the byte after a backslash just has to be a quote or one of the letters.
	VPSHUFB   Y0, LETTERS, Y4
	VPCMPEQB  Y0, Y4, Y4
	VPOR      Y1, Y4, Y4
	VPMOVMSKB Y2, CX
	LEAQ      (R15)(CX*2), R15       // the bytes that are escaped
	VPMOVMSKB Y4, CX
	ANDNL     R15, CX, CX
	VPMOVMSKB Y3, AX
	ORL       AX, CX                 // those that are wrong or rare
	VPMOVMSKB Y1, AX
	ANDNL     AX, R15, AX            // the quotes that are not escaped
	JNZ       lastBlock
	TESTL     CX, CX
	JNZ       rare
	ORL       R15, ESCAPED
	SHRQ      $32, R15
	ADDQ      $32, TO

nextBlock:
	CMPQ      TO, SIZE
	JHI       stop
	CLASSIFY
	JMP       block

lastBlock:
	TZCNTL  AX, AX
	BZHIL   AX, CX, CX               // only what is before the quote counts
	JNZ     rare
	LEAQ    1(TO)(AX*1), TO
	BZHIL   AX, R15, R15
	ORL     R15, ESCAPED
	SETNE   ESCAPED
	JMP     matched

rare:
	// The first of those bytes is a control character, or follows a backslash. The next block begins after its escape.
	TZCNTL    CX, CX
	MOVL      $1, ESCAPED
	XORL      R15, R15
	LEAQ      1(TO)(CX*1), TO
	MOVBLZX   -1(MESSAGE)(TO*1), AX
	CMPL      AX, $'\\'
	JEQ       nextBlock
	CMPL      AX, $'u'
	JNE       stop
	VMOVD     (MESSAGE)(TO*1), X0
	VPADDB    Y0, DIGIT_SHIFT, Y1
	VPCMPGTB  NINES, Y1, Y1          // the bytes that are no digits
	VPOR      LOWER_CASE, Y0, Y0
	VPADDB    Y0, HEX_SHIFT, Y0
	VPCMPGTB  SIXES, Y0, Y0          // those that are none of a to f
	VPAND     Y0, Y1, Y0
	VMOVD     X0, AX
	ADDQ      $4, TO
	TESTL     AX, AX
	JZ        nextBlock
	JMP       stop

noValue:
	MOVQ FROM, TO
	JEQ  matched                     // more text follows
	CMPQ TO, SIZE
	JNE  other
	TESTQ ENTERED, step_enters(STEP)
	JNZ  stop
	MOVB $1, ended+40(FP)
	VZEROUPPER
	RET

stop:
	MOVQ c+32(FP), AX
	MOVQ AT, cursor_at(AX)
	MOVL FIRST, cursor_step(AX)
	MOVQ ENTERED, cursor_entered(AX)
	MOVB $0, ended+40(FP)
	VZEROUPPER
	RET
