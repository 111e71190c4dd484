package modelcmd

import (
	"context"
	"os"

	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// guard returns an error if an output file would overwrite one of the command's inputs. It checks the inputs that are
// known before the model is loaded.
func (u *modelUse) guard(ctx context.Context, outputs []outfile.Output) error {
	inputs := []outfile.Input{outfile.Files("--records", u.records), outfile.Model(u.path)}
	if u.records == "-" {
		inputs[0] = outfile.Stdin(u.input)
	}
	return outfile.Guard(ctx, outputs, append(inputs, outfile.Job(u.job.Path, nil, ""))...)
}

// guard returns an error if an output file would overwrite a data file of the job or one of the input records. This
// check needs the loaded model, which determines what those files are.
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
		// Protect the files of the pretrained models too. The job lists each model with its resolved commit, and also
		// lists the base model of an adapter.
		for _, name := range o.Job().Models() {
			inputs = append(inputs, outfile.Model(name))
		}
	// Decode the job again only if it is a regular file, because a pipe can be read only once.
	case err == nil && info.Mode().IsRegular():
		spec, _, _ := u.job.Decode() // Ignore the error, because loading the model would already have reported it.
		root, _ := u.job.Root()
		inputs = append(inputs, outfile.Job("", spec, root))
	}
	return outfile.Guard(ctx, u.outputs, inputs...)
}

// open loads the model, and returns an error if one of the command's outputs would overwrite an input. The caller must
// close the model.
func (u *modelUse) open(ctx context.Context) (*opened, error) {
	if err := u.guard(ctx, outfile.WithoutKinds(u.outputs)); err != nil {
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
