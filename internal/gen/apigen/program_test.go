package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

const released = `package lib
const Limit, Half, Word = 3, 0.5, "a"
var Default *Box
type Size int
type Box struct { N Size; inner }
type inner struct { Deep bool }
func (Box) Get() Size { return 0 }
type Getter interface { Get() Size }
func New(n Size, more ...string) *Box { return nil }
type Number interface { int | uint }
func Set[T bool | float64, U any](T, U) {}
`

type module map[string]*types.Package

func (m module) Import(path string) (*types.Package, error) { return m[path], nil }

func (m module) add(path, source string) (err error) {
	files := token.NewFileSet()
	f, err := parser.ParseFile(files, path, source, 0)
	if err == nil {
		m[path], err = (&types.Config{Importer: m}).Check(path, files, []*ast.File{f}, nil)
	}
	return err
}

func TestProgramCompilesUntilTheAPIBreaks(t *testing.T) {
	m := module{}
	if err := m.add("m/lib", released); err != nil {
		t.Fatal(err)
	}
	text, err := program([]*types.Package{m["m/lib"]})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		old, new string
		breaks   bool
	}{
		{"type Size int", "type Size = moved.Size", false},
		{"N Size;", "N Size; M int;", false},
		{"type Size int", "type Size string", true},
		{"= 3,", "= 4,", true},
		{"0.5", "0.25", true},
		{"Default *Box", "Default Box", true},
		{"N Size;", "N int;", true},
		{"N Size;", "N Size; m []int;", true},
		{"Deep", "deep", true},
		{"(Box)", "(*Box)", true},
		{"interface {", "interface { Put();", true},
		{"...string", "[]string", true},
		{"func New", "func Make", true},
		{"type Number", "type Numeric", true},
		{"bool | float64", "bool | float64 | string", false},
		{"bool | float64", "bool", true},
	} {
		changed := strings.Replace(strings.Replace(released, c.old, c.new, 1), "\n", "\nimport \"m/moved\"\nvar _ moved.Size\n", 1)
		changed = strings.Replace(changed, "return 0", "panic(0)", 1)
		for _, p := range [][2]string{{"m/moved", "package moved\ntype Size int"}, {"m/lib", changed}} {
			if err := m.add(p[0], p[1]); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.add("api", string(text)); (err != nil) != c.breaks {
			t.Errorf("%s to %s: %v", c.old, c.new, err)
		}
	}
}
