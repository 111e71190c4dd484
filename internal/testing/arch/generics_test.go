package arch

import (
	"regexp"
	"slices"
	"testing"
)

// The compiler instantiates every generic type that a package can reach through fields and method signatures,
// exported or not. For parquet-go that takes a second in each package.
func TestParquetReaderStaysOutOfTypes(t *testing.T) {
	reader := regexp.MustCompile(`^parquetfile\.Reader$`)
	for _, s := range sources(t) {
		if !s.test && slices.Contains(s.imports(), module+"internal/format/parquetfile") && mentions(s.file, reader) {
			t.Errorf("%s names parquetfile.Reader, which slows down the build of its importers; use an interface", s.name)
		}
	}
}
