package op

import (
	"fmt"
	"path"
	"reflect"
	"runtime"
	"strings"
)

// caller returns the source location at which the user's program called this package, formatted as an error prefix such
// as "main.go:23: ".
func caller() string {
	self := reflect.TypeFor[node]().PkgPath() + "."
	var pcs [16]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs[:])])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !strings.HasPrefix(f.Function, self) {
			return fmt.Sprintf("%s:%d: ", path.Base(f.File), f.Line)
		}
	}
	return ""
}
