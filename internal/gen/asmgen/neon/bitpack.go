package neon

// Bitpack writes the NEON kernels of package bitpack, which mirror the AVX2 kernels. A block of 64 integers fills 16
// registers.
func Bitpack(f Layout) *Asm {
	p := &bitPacker{Asm: New("bitpack"), fields: f}
	p.Package = "bitpack"
	p.spanKernel()
	p.packKernel()
	p.addKernel()
	return p.Asm
}

type bitPacker struct {
	*Asm
	fields Layout

	block, blocks, bytes, room Reg
	top, shift, from, r        Reg
	x, t, masks                []Vec // x holds the block, t holds eight bit planes, and masks holds the constants for transpose.
	a, b, c, d                 Vec
}

func (p *bitPacker) begin(name string) {
	p.Func(name, "kernel", p.fields, 0)
	p.block, p.blocks, p.bytes, p.room = p.Load("block"), p.Load("blocks"), p.Load("bytes"), p.Load("room")
	p.top, p.shift, p.from, p.r = p.R(), p.R(), p.R(), p.R()
	p.x, p.t, p.masks = p.Vs(16), p.Vs(4), p.Vs(3)
	p.a, p.b, p.c, p.d = p.V(), p.V(), p.V(), p.V()
}

// loop repeats a body for every block of 64 values. The body can end the loop early by jumping to the label "done".
func (p *bitPacker) loop(body func()) {
	for i, mask := range []int{0x55, 0x33, 0x0f} {
		p.I("VMOVI $%d, %v.B16", mask, p.masks[i])
	}
	p.Label("block")
	p.loadBlock()
	body()
	p.I("ADD $256, %v", p.block)
	p.I("SUB $1, %v", p.blocks)
	p.I("CBNZ %v, block", p.blocks)
	p.Label("done")
	p.I("MOVD %v, %s", p.blocks, p.Field("blocks"))
	p.I("MOVD %v, %s", p.room, p.Field("room"))
	p.I("RET")
}

func (p *bitPacker) loadBlock() {
	for i := 0; i < len(p.x); i += 2 {
		p.LoadPair(p.block, 16*i, p.x[i], p.x[i+1])
	}
}

// advance consumes as many bytes of the encoding as the register p.r specifies.
func (p *bitPacker) advance() {
	p.I("ADD %v, %v", p.r, p.bytes)
	p.I("SUB %v, %v", p.r, p.room)
}

// span computes two 64-bit masks in p.a that show which bits of the block carry information. The first marks the bits
// that differ from the next lower bit in some value. The second marks the bits that are set in some value.
func (p *bitPacker) span() {
	p.Zero(p.a, p.b)
	for _, x := range p.x {
		p.Three("add", p.c, x, x)
		p.Three("eor", p.c, p.c, x)
		p.Three("orr", p.a, p.a, p.c)
		p.Three("orr", p.b, p.b, x)
	}
	p.Three("zip2.2d", p.c, p.a, p.b)
	p.Three("zip1.2d", p.a, p.a, p.b)
	p.Three("orr", p.a, p.a, p.c)
}

func (p *bitPacker) spanKernel() {
	p.begin("spanKernel")
	p.loadBlock()
	p.span()
	// This 16-byte store also fills the argument struct's next field, which is named "set".
	p.I("FMOVQ %s, %s", p.a.F(), p.Field("changes"))
	p.I("RET")
}

// group selects the next group of up to eight bit planes, going from the high bits to the low bits. It sets p.from to
// the group's lowest bit position and p.r to its number of planes, and then lowers p.top to p.from.
func (p *bitPacker) group() {
	p.I("SUB $8, %v, %v", p.top, p.from)
	p.I("CMP %v, %v", p.shift, p.from)
	p.I("CSEL LT, %v, %v, %[2]v", p.shift, p.from)
	p.I("SUB %v, %v, %v", p.from, p.top, p.r)
	p.I("MOVD %v, %v", p.from, p.top)
}

func (p *bitPacker) packKernel() {
	p.begin("packKernel")
	p.loop(func() {
		p.I("CMP $322, %v", p.room)
		p.I("BLT done")
		p.span()
		for i, r := range []Reg{p.top, p.shift} {
			p.I("VMOV %v.D[%d], %v", p.a, i, r)
			p.I("ORR %v>>32, %[1]v", r)
		}
		p.I("CBZW %v, done", p.shift)
		p.I("CLZW %v, %v", p.top, p.r)
		p.I("MOVD $32, %v", p.top)
		p.I("SUB %v, %v", p.r, p.top)
		p.I("RBITW %v, %[1]v", p.shift)
		p.I("CLZW %v, %[1]v", p.shift)
		p.I("SUB %v, %v, %v", p.shift, p.top, p.from)
		p.I("CMP $0, %v", p.shift)
		p.I("CSET NE, %v", p.r)
		p.I("ADD %v<<7, %v", p.r, p.from)
		p.I("MOVB %v, (%v)", p.from, p.bytes)
		p.I("MOVB %v, 1(%v)", p.shift, p.bytes)
		p.I("ADD $1, %v", p.r)
		p.advance()
		p.Label("group")
		p.pack()
		p.I("CMP %v, %v", p.shift, p.top)
		p.I("BGT group")
	})
}

// pack encodes the next group of up to eight bit planes.
func (p *bitPacker) pack() {
	p.group()
	p.I("NEG %v, %[1]v", p.from)
	p.I("VDUP %v, %v.S4", p.from, p.d)
	for i, x := range p.x {
		if i < len(p.t) {
			p.Three("sshl", p.t[i], x, p.d)
			continue
		}
		p.Three("sshl", p.a, x, p.d)
		p.I("VSLI $%d, %v.S4, %v.S4", i/4*8, p.a, p.t[i%4])
	}
	p.transpose()
	p.StorePair(p.t[0], p.t[1], p.bytes, 0)
	p.StorePair(p.t[2], p.t[3], p.bytes, 32)
	p.I("LSL $3, %v", p.r)
	p.advance()
}

func (p *bitPacker) addKernel() {
	p.begin("addKernel")
	p.loop(func() {
		p.I("MOVBU (%v), %v", p.bytes, p.top) // At least 64 bytes of input remain, so the header can be read.
		p.I("MOVBU 1(%v), %v", p.bytes, p.shift)
		p.I("LSR $7, %v, %v", p.top, p.r)
		p.I("MUL %v, %v", p.r, p.shift)
		p.I("ADD $1, %v", p.r)
		p.I("AND $127, %v", p.top)
		p.I("CBZ %v, done", p.top)
		p.I("ADD %v<<3, %v, %v", p.top, p.r, p.from)
		p.I("ADD $64, %v", p.from)
		p.I("CMP %v, %v", p.room, p.from)
		p.I("BGT done")
		p.I("ADD %v, %v", p.shift, p.top)
		p.I("CMP $32, %v", p.top)
		p.I("BGT done")
		p.advance()
		p.add("sshl")
		p.Label("group")
		p.I("CMP %v, %v", p.shift, p.top)
		p.I("BLE store")
		p.add("ushl")
		p.I("B group")
		p.Label("store")
		for i := 0; i < len(p.x); i += 2 {
			p.StorePair(p.x[i], p.x[i+1], p.block, 16*i)
		}
	})
}

// add decodes a group of bit planes and adds it to the block. The argument is the shift instruction to use: sshl for
// the group that contains the sign bit, and ushl otherwise.
func (p *bitPacker) add(right string) {
	p.LoadPair(p.bytes, 0, p.t[0], p.t[1])
	p.LoadPair(p.bytes, 32, p.t[2], p.t[3])
	p.transpose()
	p.group()
	p.I("VDUP %v, %v.S4", p.from, p.d)
	p.I("SUB $32, %v, %v", p.r, p.from)
	p.I("VDUP %v, %v.S4", p.from, p.c)
	p.I("NEG %v, %[1]v", p.from)
	for i, x := range p.x {
		if i%4 == 0 { // p.b is the left shift that moves the group's highest bit to bit 31.
			p.I("VDUP %v, %v.S4", p.from, p.b)
			p.I("SUB $8, %v", p.from)
		}
		p.Three("ushl", p.a, p.t[i%4], p.b)
		p.Three(right, p.a, p.a, p.c)
		p.Three("ushl", p.a, p.a, p.d)
		p.Three("add", x, x, p.a)
	}
	p.I("LSL $3, %v", p.r)
	p.advance()
}

// transpose transposes eight 8×8 bit matrices. Matrix j consists of byte j of each of the eight 64-bit words in p.t.
func (p *bitPacker) transpose() {
	swap := func(x, y Vec, log int) {
		p.Shift("ushr", p.c, x, 1<<log)
		p.Shift("shl", p.d, y, 1<<log)
		p.Three("bif", x, p.d, p.masks[log])
		p.Three("bit", y, p.c, p.masks[log])
	}
	swap(p.t[0], p.t[2], 2)
	swap(p.t[1], p.t[3], 2)
	for i := 0; i < len(p.t); i += 2 {
		x, y := p.t[i], p.t[i+1]
		swap(x, y, 1)
		p.Three("zip1.2d", p.a, x, y)
		p.Three("zip2.2d", p.b, x, y)
		swap(p.a, p.b, 0)
		p.Three("zip1.2d", x, p.a, p.b)
		p.Three("zip2.2d", y, p.a, p.b)
	}
}
