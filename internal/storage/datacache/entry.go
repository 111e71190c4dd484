package datacache

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// Key returns the cache key for a result of the given kind. The key is a hash of the kind, the program's build, and the
// values in parts. Hashing follows pointers and includes unexported fields, but skips fields tagged json:"-".
func Key(kind string, parts ...any) string {
	h := sha256.New()
	fmt.Fprintln(h, kind, buildinfo.Version(), runtime.Version(), thisProgram)
	describe(h, reflect.ValueOf(parts))
	return hex.EncodeToString(h.Sum(nil))
}

// thisProgram identifies the running executable in cache keys. The version alone is not enough, because all builds from
// modified sources report the same one. A rebuild may replace the executable at any time, so the value is computed at
// startup, and on Linux from /proc/self/exe.
var thisProgram = func() string {
	path, _ := os.Executable()
	return cmp.Or(programID("/proc/self/exe"), programID(path), rand.Text())
}()

// programID identifies an executable by its size, its modification time, and a hash of its first bytes, which contain
// the Go build ID. The hash is needed because some build systems give all files the same time. programID returns "" if
// the file cannot be read.
func programID(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() // Ignore the error: the file was only read.
	info, err := f.Stat()
	head := sha256.New()
	if _, failed := io.Copy(head, io.LimitReader(f, 32<<10)); err != nil || failed != nil {
		return ""
	}
	return fmt.Sprintf("%d %d %x", info.Size(), info.ModTime().UnixNano(), head.Sum(nil))
}

// describe writes an unambiguous text representation of a value, for use as hash input.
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

// OpenEntry opens the cache entry for a key, and marks it as recently used. The caller must verify what it reads.
func (d Dir) OpenEntry(key string) (*os.File, error) { return d.open(key + entrySuffix) }

// Put stores a value under a key, as a checksum followed by JSON. It rejects a value that contains invalid UTF-8,
// because JSON would not preserve it.
func (d Dir) Put(key string, v any) error {
	text, err := jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))
	if err != nil {
		return err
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

// Get decodes the value that Put stored under a key into v. It reports whether the entry exists and is intact.
func (d Dir) Get(key string, v any) bool {
	f, err := d.OpenEntry(key)
	if err != nil {
		return false
	}
	defer f.Close() // Ignore the error: the file was only read.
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
