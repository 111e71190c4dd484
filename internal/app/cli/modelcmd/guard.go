package modelcmd

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/app/outfile"
)

// guard refuses outputs that are inputs, as far as those are known before the model is loaded.
func (u *modelUse) guard(ctx context.Context) error {
	inputs := []outfile.Input{outfile.Files("--records", u.records), outfile.Model(u.path)}
	if u.records == "-" {
		inputs[0] = outfile.Stdin(u.input)
	}
	return outfile.Guard(ctx, u.outputs, append(inputs, outfile.Job(u.job.Path, nil, ""))...)
}

// guard refuses outputs among the files of the job and of the records. Which they are depends on the model.
func (o *opened) guard(ctx context.Context) error {
	u := o.use
	var inputs []outfile.Input
	if u.records != "-" {
		inputs = append(inputs, outfile.Records(o.Job().Data, u.records))
	}
	switch info, err := os.Stat(u.job.Path); {
	case o.checked != nil:
		inputs = append(inputs, outfile.Job("", o.checked.Spec, o.checked.Root))
	case u.isPublished():
		for _, name := range o.Job().Models() { // with the commit, and the base of an adapter
			inputs = append(inputs, outfile.Model(name))
		}
	case err == nil && info.Mode().IsRegular(): // a pipe can be read only once
		spec, _, _ := u.job.Decode() // load has reported an error
		root, _ := u.job.Root()
		inputs = append(inputs, outfile.Job("", spec, root))
	}
	return outfile.Guard(ctx, u.outputs, inputs...)
}

// open opens the model, which the caller must close, unless an output is one of the inputs.
func (u *modelUse) open(ctx context.Context) (*opened, error) {
	if err := u.guard(ctx); err != nil {
		return nil, err
	}
	o, err := u.load(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.guard(ctx); err != nil {
		o.Close()
		return nil, err
	}
	return o, nil
}
