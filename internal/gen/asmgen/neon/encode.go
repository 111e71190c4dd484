package neon

import "fmt"

// form describes how to emit a vector instruction.
type form struct {
	code uint32
	// unit is the arrangement of the registers, such as "4s". For instructions with a single source register (the table
	// twos), it is instead the format string of the whole instruction.
	unit string
	name string // name is the mnemonic in Go's assembler, or "" if that lacks the instruction.
}

// threes lists the instructions with one destination and two source registers. The keys are Arm's mnemonics. The suffix
// .2d selects the variant for 64-bit elements instead of 32-bit ones.
var threes = map[string]form{
	"fadd":    {0x4e20d400, "4s", ""},
	"fsub":    {0x4ea0d400, "4s", ""},
	"fmul":    {0x6e20dc00, "4s", ""},
	"fdiv":    {0x6e20fc00, "4s", ""},
	"fmla":    {0x4e20cc00, "4s", "VFMLA"},
	"fcmeq":   {0x4e20e400, "4s", ""},
	"fcmge":   {0x6e20e400, "4s", ""},
	"fcmgt":   {0x6ea0e400, "4s", ""},
	"facgt":   {0x6ea0ec00, "4s", ""},
	"faddp":   {0x6e20d400, "4s", ""},
	"smax":    {0x4ea06400, "4s", ""},
	"add":     {0x4ea08400, "4s", "VADD"},
	"sub":     {0x6ea08400, "4s", "VSUB"},
	"sshl":    {0x4ea04400, "4s", ""}, // A negative count shifts to the right.
	"ushl":    {0x6ea04400, "4s", ""},
	"cmeq":    {0x6ea08c00, "4s", "VCMEQ"},
	"and":     {0x4e201c00, "16b", "VAND"},
	"bic":     {0x4e601c00, "16b", ""},
	"orr":     {0x4ea01c00, "16b", "VORR"},
	"eor":     {0x6e201c00, "16b", "VEOR"},
	"bsl":     {0x6e601c00, "16b", "VBSL"},
	"bit":     {0x6ea01c00, "16b", "VBIT"},
	"bif":     {0x6ee01c00, "16b", "VBIF"},
	"zip1":    {0x4e803800, "4s", "VZIP1"},
	"zip2":    {0x4e807800, "4s", "VZIP2"},
	"uzp1":    {0x4e801800, "4s", "VUZP1"},
	"uzp2":    {0x4e805800, "4s", "VUZP2"},
	"zip1.2d": {0x4ec03800, "2d", "VZIP1"},
	"zip2.2d": {0x4ec07800, "2d", "VZIP2"},
	"fadd.2d": {0x4e60d400, "2d", ""},
	"fmul.2d": {0x6e60dc00, "2d", ""},
}

// units maps Arm's names of register arrangements to the names in Go's assembler.
var units = map[string]string{"4s": "S4", "16b": "B16", "2d": "D2"}

// word emits an instruction that Go's assembler lacks as a raw 32-bit word, with its assembly text as a comment.
func (a *Asm) word(code uint32, format string, args ...any) {
	a.I("WORD $%#08x // %s", code, fmt.Sprintf(format, args...))
}

// Three emits the instruction d = op(n, m). Some instructions also read d.
func (a *Asm) Three(op string, d, n, m Vec) {
	f, ok := threes[op]
	if !ok {
		panic("no instruction " + op)
	}
	if f.name != "" {
		u := units[f.unit]
		a.I("%s %v.%s, %v.%s, %v.%s", f.name, m, u, n, u, d, u)
		return
	}
	mnemonic := op
	if f.unit == "2d" {
		mnemonic = op[:len(op)-3]
	}
	a.word(f.code|uint32(m)<<16|uint32(n)<<5|uint32(d), "%s v%d.%s, v%d.%s, v%d.%s", mnemonic, int(d), f.unit, int(n), f.unit, int(m), f.unit)
}

// twos lists the instructions with one destination and one source register.
var twos = map[string]form{
	"fsqrt":  {0x6ea1f800, "%s v%d.4s, v%d.4s", ""},
	"scvtf":  {0x4e21d800, "%s v%d.4s, v%d.4s", ""},
	"fcvtns": {0x4e21a800, "%s v%d.4s, v%d.4s", ""},
	"fabs":   {0x4ea0f800, "%s v%d.4s, v%d.4s", ""},
	"mvn":    {0x6e205800, "%s v%d.16b, v%d.16b", ""},
	"fcmlt":  {0x4ea0e800, "%s v%d.4s, v%d.4s, #0.0", ""}, // This form compares with zero.
	"fcvtl":  {0x0e617800, "%s v%d.2d, v%d.2s", ""},
	"fcvtl2": {0x4e617800, "%s v%d.2d, v%d.4s", ""},
}

// Two emits the instruction d = op(n).
func (a *Asm) Two(op string, d, n Vec) {
	f, ok := twos[op]
	if !ok {
		panic("no instruction " + op)
	}
	a.word(f.code|uint32(n)<<5|uint32(d), f.unit, op, int(d), int(n))
}

// MulAdd emits a fused multiply-add by one element of a register: d += n * m[lane].
func (a *Asm) MulAdd(d, n, m Vec, lane int) {
	code := 0x4f801000 | uint32(lane&1)<<21 | uint32(m)<<16 | uint32(lane>>1)<<11 | uint32(n)<<5 | uint32(d)
	a.word(code, "fmla v%d.4s, v%d.4s, v%d.s[%d]", int(d), int(n), int(m), lane)
}

// Shift shifts each 32-bit element of n by a constant, and writes the result to d. op is "shl" (left), "ushr" (logical
// right) or "sshr" (arithmetic right).
func (a *Asm) Shift(op string, d, n Vec, by int) {
	switch op {
	case "shl":
		a.I("VSHL $%d, %v.S4, %v.S4", by, n, d)
	case "ushr":
		a.I("VUSHR $%d, %v.S4, %v.S4", by, n, d)
	default:
		a.word(0x4f000400|uint32(64-by)<<16|uint32(n)<<5|uint32(d), "sshr v%d.4s, v%d.4s, #%d", int(d), int(n), by)
	}
}

// Move copies a register.
func (a *Asm) Move(d, n Vec) { a.I("VMOV %v.B16, %v.B16", n, d) }

// Zero sets all elements of the given registers to +0.
func (a *Asm) Zero(vs ...Vec) {
	for _, v := range vs {
		a.I("VEOR %v.B16, %v.B16, %v.B16", v, v, v)
	}
}

// Rectify applies ReLU to v. Only negative elements become +0, so -0 and NaN are preserved. spare is a scratch
// register.
func (a *Asm) Rectify(v, spare Vec) {
	a.Two("fcmlt", spare, v)
	a.Three("bic", v, v, spare)
}

// LoadPair loads two registers.
func (a *Asm) LoadPair(from Reg, at int, x, y Vec) {
	a.I("FLDPQ %d(%v), (%s, %s)", at, from, x.F(), y.F())
}

// StorePair stores two registers.
func (a *Asm) StorePair(x, y Vec, to Reg, at int) {
	a.I("FSTPQ (%s, %s), %d(%v)", x.F(), y.F(), at, to)
}

// Spread loads a 32-bit word and broadcasts it to all elements of v.
func (a *Asm) Spread(from string, v Vec) {
	a.I("FMOVS %s, %s", from, v.F())
	a.I("VDUP %s, %v.S4", v.S(0), v)
}
