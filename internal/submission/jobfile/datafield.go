package jobfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// explainDataFields improves the error for an override of a data field that lacks the "data." prefix, by suggesting the
// full path. It also suggests a short name, such as lr for learning_rate.
func explainDataFields(err error) error {
	problems, _ := errors.AsType[job.Problems](err)
	for i, p := range problems {
		path, value, _ := strings.Cut(p.Set, "=")
		name, _, _ := strings.Cut(path, ".")
		if isDataField(name) && !hasField(job.Schema(), name) {
			problems[i].Message = fmt.Sprintf("unknown field %q; it belongs to data, so write %s", name, remedy.Set("data."+path, remedy.Verbatim(value)))
		} else if meant := shortname.Guess(path); meant != "" && meant != path {
			problems[i].Message = fmt.Sprintf("unknown field %q; write %s", name, remedy.Set(meant, remedy.Verbatim(value)))
		}
	}

	// One override can cause several problems, which now have the same message.
	var distinct job.Problems
	for _, p := range problems {
		if !slices.ContainsFunc(distinct, func(q job.Problem) bool { return q.String() == p.String() }) {
			distinct = append(distinct, p)
		}
	}
	if len(distinct) < len(problems) {
		return distinct
	}
	return err
}

func isDataField(name string) bool {
	return slices.ContainsFunc(dataset.Catalogue(), func(format nn.Entry) bool { return hasField(format.Fields, name) })
}

func hasField(fields []nn.Field, name string) bool {
	return slices.ContainsFunc(fields, func(f nn.Field) bool { return f.Name == name })
}
