package job

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/compat"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Job files name fields, entries of the catalogue and words, and give some fields alone.
// A resolved job omits the defaults of the schema, so they stay too: resolving writes better values into new jobs.
func TestReleasedFieldsStay(t *testing.T) {
	present := fieldLines("", Schema())
	present = append(present, fieldLines("every layer: ", nn.LayerFields())...)
	for _, e := range (Reader{}).Catalogue() {
		name := e.Class + " " + e.Name
		present = append(present, name)
		present = append(present, fieldLines(name+": ", e.Fields)...)
	}
	compat.Check(t, present)
}

// fieldLines lists fields, their parts, their defaults and the words that they may be.
func fieldLines(place string, fields []nn.Field) (lines []string) {
	for _, f := range fields {
		path := place + f.Name
		lines = append(lines, path)
		if f.Default != nil {
			lines = append(lines, fmt.Sprintf("%s, by default %q", path, fmt.Sprint(f.Default)))
		}
		if f.Short {
			lines = append(lines, path+", given alone")
		}
		for _, word := range f.Values {
			lines = append(lines, path+" = "+word)
		}
		lines = append(lines, fieldLines(path+".", f.Fields)...)
	}
	return lines
}
