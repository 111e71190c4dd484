// Package downsample bounds the per-epoch history of very long jobs. A job may have a million epochs;
// reports, logs and checkpoints would carry the results of all of them.
package downsample

// MaxEpochs is the number of epochs up to which all results stay.
const MaxEpochs = 2000

// Stride returns the distance between the epochs that stay of a job with this many. Their results
// are in its history at any time.
func Stride(epochs int) int {
	stride := 1
	for epochs/stride > MaxEpochs {
		stride *= 2
	}
	return stride
}

// Epochs returns the results that stay: all of a normal training, otherwise evenly spread ones, at
// least MaxEpochs/2. The last always stays, and so does the last that is marked as kept, because it
// belongs to the model. of returns the number of a result's epoch, from 0, and the mark. The epochs
// must ascend. Epochs does not change history, but may return it.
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
