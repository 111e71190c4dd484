package datacache

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// Key returns the name of an entry of some kind that depends on parts and on this build. It follows
// pointers and includes unexported fields, but leaves out fields that are tagged json:"-".
func Key(kind string, parts ...any) string {
	h := sha256.New()
	fmt.Fprintln(h, kind, buildinfo.Version(), runtime.Version(), thisProgram)
	describe(h, reflect.ValueOf(parts))
	return hex.EncodeToString(h.Sum(nil))
}

// thisProgram tells builds from edited sources apart, which share a version. It is read at the start,
// and on Linux from the running binary, because the next build may replace the file.
var thisProgram = func() string {
	path, _ := os.Executable()
	return cmp.Or(programID("/proc/self/exe"), programID(path), rand.Text())
}()

// programID returns the size and time of a program's file, and a checksum of its beginning, which has Go's
// build ID: some build systems give all files one time. It returns "" if the file cannot be read.
func programID(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() // opened for reading only
	info, err := f.Stat()
	head := sha256.New()
	if _, failed := io.Copy(head, io.LimitReader(f, 32<<10)); err != nil || failed != nil {
		return ""
	}
	return fmt.Sprintf("%d %d %x", info.Size(), info.ModTime().UnixNano(), head.Sum(nil))
}

// describe writes a text that differs for different values.
func describe(w io.Writer, v reflect.Value) {
	fmt.Fprint(w, "(")
	defer fmt.Fprint(w, ")")
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			fmt.Fprint(w, v.Elem().Type())
			describe(w, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Tag.Get("json") != "-" {
				describe(w, v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		fmt.Fprint(w, v.IsZero())
		for i := range v.Len() {
			describe(w, v.Index(i))
		}
	case reflect.Map:
		var pairs []string
		for at := v.MapRange(); at.Next(); {
			var pair strings.Builder
			describe(&pair, at.Key())
			describe(&pair, at.Value())
			pairs = append(pairs, pair.String())
		}
		slices.Sort(pairs)
		fmt.Fprint(w, pairs)
	default:
		fmt.Fprintf(w, "%#v", v)
	}
}

// OpenEntry opens the entry of a key, and marks it as used. The caller must verify what it reads.
func (d Dir) OpenEntry(key string) (*os.File, error) { return d.open(key + entrySuffix) }

// Put makes v the entry of a key: a checksum, followed by JSON. It refuses a value with a
// string that is not UTF-8, which JSON would change.
func (d Dir) Put(key string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if bytes.Contains(text, []byte(`\ufffd`)) { // as Marshal writes a byte that is not UTF-8
		return errors.New("the value has no exact form in JSON")
	}
	t, err := d.Create()
	if err != nil {
		return err
	}
	defer t.Discard()
	if _, err := t.Write(append(checksum(key, text), text...)); err != nil {
		return err
	}
	return t.rename(key + entrySuffix)
}

// Get decodes what Put stored into v, and reports whether it was there and intact.
func (d Dir) Get(key string, v any) bool {
	f, err := d.OpenEntry(key)
	if err != nil {
		return false
	}
	defer f.Close() // opened for reading only
	file, err := io.ReadAll(f)
	if err != nil || len(file) < sha256.Size {
		return false
	}
	sum, text := file[:sha256.Size], file[sha256.Size:]
	return bytes.Equal(sum, checksum(key, text)) && json.Unmarshal(text, v) == nil
}

func checksum(key string, text []byte) []byte {
	sum := sha256.Sum256(append([]byte(key), text...))
	return sum[:]
}
