package jobfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// explainDataFields gives the full path for overrides that lack "data.".
func explainDataFields(err error) error {
	problems, _ := errors.AsType[job.Problems](err)
	for i, p := range problems {
		path, value, _ := strings.Cut(p.Set, "=")
		name, _, _ := strings.Cut(path, ".")
		if unknown := fmt.Sprintf("unknown field %q", name); strings.HasPrefix(p.Message, unknown) && isDataField(name) {
			problems[i].Message = unknown + "; it belongs to data, so write " + remedy.Set("data."+path, remedy.Verbatim(value))
		}
	}
	return err
}

func isDataField(name string) bool {
	return slices.ContainsFunc(dataset.Catalogue(), func(format nn.Entry) bool {
		return slices.ContainsFunc(format.Fields, func(f nn.Field) bool { return f.Name == name })
	})
}
