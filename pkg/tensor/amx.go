package tensor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"unsafe"
)

// amxVariable names the environment variable that overrides the choice: "off" never touches AMX, and "on" uses
// kernels that are right even if they are slower.
const amxVariable = "LOCKSTEP_AMX"

// amxISA is the instruction set that AMX extends.
const amxISA = "avx512"

// amxOfProcess chooses once, in a few milliseconds: the permission to use AMX belongs to the process.
var amxOfProcess = sync.OnceValue(func() amxChoice {
	if unit := findAMX(); unit != nil {
		return unit.choose(os.Getenv(amxVariable))
	}
	return amxChoice{}
})

// AMX says which int8 products the engine computes with Intel's AMX, or why it does not, as text for a log. It returns
// "" unless the CPU has AMX, the system is Linux, and the instruction set is avx512.
func (e *Engine) AMX() string { return amxOf(e.k.name).report }

func amxOf(isa string) amxChoice {
	if isa != amxISA {
		return amxChoice{}
	}
	return amxOfProcess()
}

// amxUnit holds the AMX kernels and their fallback.
type amxUnit struct {
	permit   func() error    // must succeed before a kernel runs
	fallback func() *kernels // returns new kernels without AMX, whose records are not wide
	mixed    mixedKernel
	multiply []func(*int8Tile) // as in int8Form, for more rows than the fallback has kernels for
}

// amxProduct is a kind of product, for which AMX is chosen by itself.
type amxProduct struct {
	name    string
	install func(*int8Kernels)
	compute func(p *amxProbe, rows int)
	rows    []int // all are checked, and the first is timed
}

// amxChoice holds the products that use AMX, and the reasons.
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

// choose checks and times each kind of product. After one wrong result it trusts no kernel.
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
		both := [2]*int8Kernels{u.fallback().int8, u.fallback().int8}
		if p.install(both[1]); !probe.agree(p, both) {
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

// installRows makes k multiply panels of some heights with AMX. Its own kernels serve the other heights.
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

// stacked returns a kernel for panels of any height, which calls those of a form.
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
