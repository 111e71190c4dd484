// Package downsample bounds the per-epoch history of very long jobs. A job may have a million epochs;
// reports, logs and checkpoints would carry the results of all of them.
package downsample

// MaxEpochs is the largest number of epochs for which a job's history keeps the result of every epoch.
const MaxEpochs = 2000

// Stride returns the interval between the epochs whose results are kept, for a job with the given number of epochs.
// [Epochs] never drops these results, however often it is called during the training.
func Stride(epochs int) int {
	stride := 1
	for epochs/stride > MaxEpochs {
		stride *= 2
	}
	return stride
}

// Epochs thins out a history of per-epoch results. A history of up to MaxEpochs epochs is retained in full. Of a longer
// history, at least MaxEpochs/2 evenly spaced results remain. The last result is always retained, and so is the result
// that describes the saved model.
//
// The callback returns the zero-based epoch of a result, and whether the job kept that epoch's weights. The last such
// epoch is the one that describes the saved model. The history must be in ascending order of epochs. Epochs does not
// modify the history, but may return the same slice.
func Epochs[E any](history []E, of func(E) (epoch int, kept bool)) []E {
	if len(history) == 0 {
		return history
	}
	last, _ := of(history[len(history)-1])
	stride := Stride(last + 1)
	if stride == 1 {
		return history
	}
	model := len(history) - 1
	for i := len(history) - 1; i >= 0; i-- {
		if _, kept := of(history[i]); kept {
			model = i
			break
		}
	}
	out := make([]E, 0, MaxEpochs+2)
	for i, e := range history {
		if epoch, _ := of(e); (epoch+1)%stride == 0 || i == model || i == len(history)-1 {
			out = append(out, e)
		}
	}
	return out
}
