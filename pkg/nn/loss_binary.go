package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// binaryCrossEntropy computes the cross-entropy of sigmoid(x) against targets y between 0 and 1, in
// which the positive class has a weight p:
//
//	(1 + (p-1)*y) * softplus(x) - p*y*x
type binaryCrossEntropy struct {
	rows     int     // per record
	size     int     // elements per row
	positive float32 // weight of the positive class
	class    bool    // the target is one of two classes
}

func binaryKind() lossKind {
	return lossKind{
		Entry: Entry{Name: "binary_cross_entropy", Class: classLoss,
			Summary: "cross-entropy between sigmoid of the output and the target, one of two classes or numbers from 0 to 1",
			Fields: []Field{number("positive_weight", 1, "weight of the positive class in the loss; more than 1 if it is rare. It is the last class that "+
				"`lockstep validate` lists, or the one that `positive` in the data section names").above(0)}},
		contains: func(l Layer) bool { a, ok := l.(activation); return ok && a.act == tensor.ActSigmoid },
		mixes:    true,
		fit:      fitBinary,
	}
}

func fitBinary(s *LossSite) Loss {
	l := binaryCrossEntropy{rows: 1, positive: float32(s.Float("positive_weight"))}
	if s.Target.Kind != TargetClass {
		n, ok := s.numbers("binary_cross_entropy")
		l.size = n
		if !ok {
			return nil
		}
		if s.Target.Low < 0 || s.Target.High > 1 {
			s.Fail("binary_cross_entropy needs targets from 0 to 1, but after normalization they range from %.3g to %.3g; "+
				"if the target is one of two classes, declare its column as a category; if it is a probability, set data.normalise_target: none", s.Target.Low, s.Target.High)
			return nil
		}
		return l
	}
	if s.Target.Classes != 2 {
		s.Fail("binary_cross_entropy needs two classes, but the dataset has %d; use cross_entropy", s.Target.Classes)
		return nil
	}
	l.class, l.rows, l.size = true, s.Target.Size(), 1
	if size(s.Out) != l.rows {
		s.FailModel("the network's output is %s, but binary_cross_entropy needs one number for each target", shapeString(s.Out))
		return nil
	}
	return l
}

func (l binaryCrossEntropy) Rows() int  { return l.rows }
func (l binaryCrossEntropy) Count() int { return l.size }

func (l binaryCrossEntropy) Compute(p *LossPass) {
	soft := p.Scratch
	p.Engine().ActForward(soft, p.X, tensor.ActSoftplus)
	if p.DX != nil {
		p.Engine().ActForward(p.DX, p.X, tensor.ActSigmoid)
	}
	for r := range p.Loss {
		var sum float32
		for i := r * l.size; i < (r+1)*l.size; i++ {
			y := l.target(p, i)
			// y counts positive times: w = 1 + (positive-1)*y.
			w := 1 + float32((l.positive-1)*y)
			sum += float32(w*soft[i]) - float32(float32(l.positive*y)*p.X[i])
			if p.DX != nil {
				p.DX[i] = float32(w*p.DX[i]) - float32(l.positive*y)
			}
		}
		p.Loss[r] = sum
	}
}

func (l binaryCrossEntropy) target(p *LossPass, i int) float32 {
	if l.class && p.Shares != nil {
		share := p.Shares[i/l.rows]
		return float32(share*float32(p.Classes[i])) + float32((1-share)*float32(p.Others[i]))
	}
	if l.class {
		return float32(p.Classes[i])
	}
	return p.Y[i]
}
