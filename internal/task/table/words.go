package table

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A text is the mean of the embeddings of its words. Adam moves the embedding of a rare word as far as that of a frequent
// one, so the network would memorize the rows by their rare words before it learns from the other columns. Three things prevent that:
//
//   - A large epsilon turns Adam into SGD with momentum, in which a word learns in proportion to its rows.
//   - Weight decay is then an L2 penalty, as in ridge regression. It falls with the number of rows.
//   - Noise on the mean penalizes the layers that read it, which would otherwise amplify small embeddings.
//
// On 15 small tables with useless names or titles, these cost at most 0.014 of R² or ROC AUC against ignoring them. Of 10 with
// useful texts, a tuned linear model on TF-IDF was better on 5, by up to 0.08: it has pairs of words, and weights for rare ones.
const (
	wordDim = 32
	// wordNoise is the deviation of the noise for a text of one word.
	wordNoise = 0.3
	// wordEpsilon is Adam's epsilon for such a text, if the gradient of the loss has a variance of 1.
	wordEpsilon = 0.04
	// wordRate is the factor of the learning rate, and wordDecay the weight decay, at usualRows training rows. A smaller
	// table has fewer steps, so its rate grows up to maxWordRate. A larger one gets less decay.
	wordRate, maxWordRate = 3, 15
	wordDecay             = 1
	usualRows             = 1000
)

// addText adds the layers that make the vector of a text.
func (n *tableNet) addText(input, vector string, c *profile.Column) {
	n.features += wordDim
	n.Set("data.length", 256)
	embedding := object{"dim": wordDim, "deviation": 0.01, "from": input}
	if n.Defaults().RegularizesTexts && !n.mayGroupWords() {
		embedding["lr_factor"] = draft.SlowWords
	}
	if !n.addsNoise() {
		n.add("embedding", embedding)
		n.add("sequence_pool", object{"kind": "mean", "name": vector})
		return
	}

	name, words := n.name(input+draft.WordsSuffix), max(c.Words, 1)
	embedding["name"], embedding["deviation"] = name, 0.001
	n.add("embedding", embedding)
	n.add("sequence_pool", object{"kind": "mean"})
	n.add("gaussian_noise", object{"deviation": rounded(wordNoise / math.Sqrt(words)), "name": vector})
	n.texts = append(n.texts, embeddedText{name, words})
}

// embeddedText is the name of an embedding layer, with the mean number of words that it reads.
type embeddedText struct {
	layer string
	words float64
}

// addsNoise reports whether texts get a layer of noise. Tensors are named by the numbers of their layers, so these must
// remain those of the start model, and those that the job's own groups match.
func (n *tableNet) addsNoise() bool {
	switch {
	case !n.Defaults().RegularizesTexts:
		return false
	case n.Start.Weights != "":
		return n.start != nil && slices.ContainsFunc(n.start.Net.Model, embedsWords)
	}
	return !n.Has("groups") || len(draft.WordGroups(n.Spec)) > 0
}

func embedsWords(l nn.Node) bool {
	return l.Kind == "embedding" && strings.HasSuffix(l.Name, draft.WordsSuffix)
}

// mayGroupWords reports whether the embeddings get groups. These would replace the groups of a pretrained model.
func (n *tableNet) mayGroupWords() bool {
	return draft.SuitsWordGroups(n.Net.Optimizer) && n.addsNoise() && !n.Has("groups") && n.Auto.ImageEncoder == ""
}

// setWordGroups regularizes the embeddings, for the fields of AdamW.
func (n *tableNet) setWordGroups(targets []profile.Column, adamw object) {
	if len(n.texts) == 0 || !n.mayGroupWords() {
		return
	}

	variance := math.Inf(1)
	for _, t := range targets {
		variance = min(variance, gradientVariance(t))
	}
	smallness := usualRows / float64(n.records)
	rate := rounded(min(wordRate*max(smallness, 1), maxWordRate, draft.MaxWordStep/draft.Number(adamw["lr"])))
	decay := rounded(wordDecay * min(smallness, 1) / cmp.Or(draft.Number(adamw["weight_decay"]), 1))

	var groups list
	for _, text := range n.texts {
		epsilon := rounded(wordEpsilon * variance / (text.words * math.Sqrt(text.words)))
		groups = append(groups, object{"match": []string{text.layer + ".weight"}, "lr_factor": rate, "decay_factor": decay, "epsilon": epsilon})
	}
	n.Set("groups", groups)
	n.Because("groups", "a word learns in proportion to its rows and decays, so that the model does not memorize rare words")
}

// gradientVariance returns the usual variance of the gradient of the loss with respect to one output.
func gradientVariance(target profile.Column) float64 {
	outputs := float64(max(target.Distinct, 2))
	switch target.Task {
	case profile.Regression:
		return 2
	case profile.Multilabel: // the loss is the mean over the labels
		return 1 / (outputs * outputs)
	}
	return 1 / outputs
}

// rounded returns a number with two significant digits.
func rounded(v float64) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 2, 64), 64) // it parses what it has formatted
	return v
}
