package tensor

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// fakeAMX describes a unit whose kernels take fake time, and write ones instead of multiplying.
type fakeAMX struct {
	slow, wrong string // a kernel: "mixed", "tall" or "few"
	refusal     error
	busy        bool // now and then a kernel of AMX is interrupted for long
	calls       int  // of permit, and of the kernels of AMX
}

func (f *fakeAMX) run(kernel string, rows int) (result int) {
	if kernel == "fallback" {
		time.Sleep(time.Duration(2 * rows))
		return 1
	}
	if f.calls++; f.busy && f.calls%17 == 0 {
		time.Sleep(time.Second)
	}
	time.Sleep(time.Duration(rows * (1 + 3*flag(kernel == f.slow))))
	return 1 + flag(kernel == f.wrong)
}

func (f *fakeAMX) int8(kernel string, rows int) func(*int8Tile) {
	return func(t *int8Tile) {
		result := f.run(kernel, rows*t.panels*t.blocks)
		for row := range rows * t.panels {
			blockAt(t.c, row, 4*Int8Block)[0] += float32(result * t.blocks)
		}
	}
}

func (f *fakeAMX) mixed(kernel string) mixedKernel {
	return mixedKernel{rows: 32, cols: 32, depth: 16, multiply: func(t *mixedTile) {
		clear(unsafe.Slice((*byte)(t.c), 32*t.cRow))
		*(*int32)(unsafe.Add(t.c, 31*t.cRow)) = int32(f.run(kernel, 32))
	}}
}

func (f *fakeAMX) unit() *amxUnit {
	fallback := func() *kernels {
		all := available()
		k := all[len(all)-1]
		k.int8.mixed, k.int8.plain.multiply = f.mixed("fallback"), []func(*int8Tile){f.int8("fallback", 1)}
		return k
	}
	return &amxUnit{permit: func() error { f.calls++; return f.refusal }, fallback: fallback, mixed: f.mixed("mixed"),
		multiply: []func(*int8Tile){nil, f.int8("few", 2), f.int8("tall", 3)}}
}

func TestAMXIsChosenIfRightAndFaster(t *testing.T) {
	const all = "mixed,int8,int8 of few rows,"
	for _, c := range []struct {
		fake                  fakeAMX
		setting, used, report string
		calls                 int // if none is used, and none is wrong
	}{
		{fake: fakeAMX{busy: true}, used: all, report: "used for mixed: 2.00 times the speed of VNNI; used for int8: 2.00"},
		{fake: fakeAMX{slow: "mixed"}, used: "int8,int8 of few rows,", report: "not used for mixed: 0.50 times"},
		{fake: fakeAMX{slow: "tall"}, used: "mixed,int8 of few rows,", report: "not used for int8: 0.50 times"},
		{fake: fakeAMX{slow: "few"}, used: "mixed,int8,", report: "not used for int8 of few rows: 0.50 times"},
		{fake: fakeAMX{slow: "mixed"}, setting: "on", used: all, report: "LOCKSTEP_AMX is on"},
		{fake: fakeAMX{wrong: "mixed"}, report: "not used: wrong results for mixed;"},
		{fake: fakeAMX{wrong: "tall"}, setting: "on", report: "not used: wrong results for int8;"},
		{fake: fakeAMX{wrong: "few"}, setting: "on", report: "not used: wrong results for int8 of few rows;"},
		{fake: fakeAMX{refusal: errors.New("refused")}, setting: "on", report: "not used: refused", calls: 1},
		{setting: "off", report: "not used: LOCKSTEP_AMX is off"},
		{setting: "0", report: "set it to on or off"},
	} {
		synctest.Test(t, func(t *testing.T) {
			choice, used := c.fake.unit().choose(c.setting), ""
			for _, p := range choice.products {
				used += p.name + ","
			}
			if used != c.used || !strings.Contains(choice.report, c.report) || c.used+c.fake.wrong == "" && c.fake.calls != c.calls {
				t.Errorf("%+v: uses %q, and reports %q", c, used, choice.report)
			}
		})
	}
}

// TestAMXShapesKeepBits gives portable kernels the shapes of AMX, so that every CPU tests the drivers with them.
func TestAMXShapesKeepBits(t *testing.T) {
	unit := amxUnit{multiply: []func(*int8Tile){15: stacked(portableInt8().plain, 16)}}
	unit.mixed = mixedKernel{rows: 32, cols: portableMixedCols, depth: 16, multiply: func(all *mixedTile) {
		if all.words%16 != 0 {
			t.Errorf("%d words are not whole tiles", all.words)
		}
		for r := range uintptr(32) {
			row := *all
			row.a, row.c = unsafe.Add(row.a, r*row.aRow), unsafe.Add(row.c, r*row.cRow)
			row.multiply()
		}
	}}
	k := portableInt8()
	amxChoice{products: unit.products()}.install(k)
	mustEqual(t, "products", allInt8Products(int8Engine(t, "portable", k, 2), 41), allInt8Products(int8Engine(t, "", nil, 1), 41))
}
