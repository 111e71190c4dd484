package tensor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"unsafe"
)

// amxVariable is the environment variable that overrides the automatic decision to use Intel AMX. With "off", no AMX
// instruction ever runs. With "on", the AMX kernels are used even if they are slower, provided that their results are
// correct.
const amxVariable = "LOCKSTEP_AMX"

// amxISA is the instruction set that AMX extends.
const amxISA = "avx512"

// amxOfProcess decides whether to use AMX, which takes a few milliseconds. It decides only once, because Linux grants
// the permission to use AMX to the whole process.
var amxOfProcess = sync.OnceValue(func() amxChoice {
	if unit := findAMX(); unit != nil {
		return unit.choose(os.Getenv(amxVariable))
	}
	return amxChoice{}
})

// AMX returns a log message that reports which int8 products the engine computes with Intel AMX, or why it does not use
// AMX. It returns "" unless the CPU has AMX, the system is Linux, and the instruction set is avx512.
func (e *Engine) AMX() string { return amxOf(e.k.name).report }

func amxOf(isa string) amxChoice {
	if isa != amxISA {
		return amxChoice{}
	}
	return amxOfProcess()
}

// amxUnit holds the AMX kernels, and the kernels to fall back on if AMX is not used.
type amxUnit struct {
	// permit asks the operating system for permission to use AMX. It must succeed before any AMX kernel runs.
	permit func() error
	// fallback returns a new set of kernels that do not use AMX. These kernels must store their quantized inputs as
	// int8, and not as int16 (see int8Form.wide).
	fallback func() *kernels
	mixed    mixedKernel
	// multiply[r-1] is the AMX kernel that multiplies r rows of the quantized input by int8 weights, like
	// int8Form.multiply. The AMX kernels handle more rows at once than the fallback kernels do.
	multiply []func(*int8Tile)
}

// amxProduct is a kind of matrix product. The decision to use AMX is made separately for each kind.
type amxProduct struct {
	name    string
	install func(*int8Kernels)
	compute func(p *amxProbe, rows int)
	// rows lists the numbers of input rows with which the probe checks the product's results. The probe measures the
	// speed only with the first entry.
	rows []int
}

// amxChoice is the outcome of the AMX probe: the kinds of products that use AMX, and a report of the reasons.
type amxChoice struct {
	products []amxProduct
	report   string
}

func (c amxChoice) install(k *int8Kernels) {
	for _, p := range c.products {
		p.install(k)
	}
}

func (u *amxUnit) products() []amxProduct {
	tallest, few := len(u.multiply), []int{}
	for i, kernel := range u.multiply[:tallest-1] {
		if kernel != nil {
			few = append(few, i+1)
		}
	}
	return []amxProduct{
		{"mixed", func(k *int8Kernels) { k.mixed = u.mixed }, (*amxProbe).mixed, []int{amxProbeRows, 37}},
		{"int8", func(k *int8Kernels) { u.installRows(k, tallest) }, (*amxProbe).int8, []int{amxProbeRows, tallest}},
		{"int8 of few rows", func(k *int8Kernels) { u.installRows(k, few...) }, (*amxProbe).int8, few},
	}
}

// choose decides which kinds of matrix products use AMX, by checking and timing each kind against the kernels without
// AMX. A single wrong result disables AMX for all kinds. The argument is the value of the environment variable
// LOCKSTEP_AMX.
func (u *amxUnit) choose(setting string) amxChoice {
	switch setting {
	case "", "on":
	case "off":
		return amxChoice{report: "not used: " + amxVariable + " is off"}
	default:
		return amxChoice{report: fmt.Sprintf("not used: %s is %q; unset it, or set it to on or off", amxVariable, setting)}
	}
	if err := u.permit(); err != nil {
		return amxChoice{report: "not used: " + err.Error()}
	}
	probe := newAMXProbe(u.fallback())
	defer probe.e.Close()
	var used []amxProduct
	var reasons []string
	for _, p := range u.products() {
		// Compare two sets of kernels that differ only in using AMX for this kind of product.
		both := [2]*int8Kernels{u.fallback().int8, u.fallback().int8}
		p.install(both[1])
		if !probe.agree(p, both) {
			return amxChoice{report: "not used: wrong results for " + p.name + "; the CPU or the hypervisor may be faulty"}
		}
		use, reason := true, amxVariable+" is on"
		if setting == "" {
			speedup := probe.speedup(p, both)
			use, reason = speedup > 1, fmt.Sprintf("%.2f times the speed of VNNI", speedup)
		}
		if use {
			used = append(used, p)
		}
		reasons = append(reasons, fmt.Sprintf("%s for %s: %s", [2]string{"not used", "used"}[flag(use)], p.name, reason))
	}
	return amxChoice{used, strings.Join(reasons, "; ")}
}

// installRows replaces some of the int8 multiplication kernels in k with AMX kernels. Each kernel handles a fixed
// number of input rows, and heights lists the row counts whose kernels are replaced. All other row counts still use the
// kernels that k already has.
func (u *amxUnit) installRows(k *int8Kernels, heights ...int) {
	for _, form := range []*int8Form{&k.plain, &k.paired} {
		all := slices.Clone(form.multiply)
		for len(all) < len(u.multiply) {
			all = append(all, stacked(*form, len(all)+1))
		}
		for _, rows := range heights {
			all[rows-1] = u.multiply[rows-1]
		}
		form.multiply = all
	}
}

// stacked builds a kernel that multiplies the given number of input rows at once, which is more than any of the given
// int8 kernels can. The new kernel calls the existing ones repeatedly until all rows are covered.
func stacked(form int8Form, height int) func(*int8Tile) {
	return func(t *int8Tile) {
		a, c, panels := t.a, t.c, t.panels
		for done, rows := 0, panels*height; done < rows; {
			n := min(len(form.multiply), rows-done)
			t.a, t.c, t.panels = unsafe.Add(a, done*form.record()), unsafe.Add(c, done*4*Int8Block), (rows-done)/n
			form.multiply[n-1](t)
			done += t.panels * n
		}
		t.a, t.c, t.panels = a, c, panels
	}
}
