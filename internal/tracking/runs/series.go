package runs

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// MaxSteps bounds the steps that are kept of a run.
const MaxSteps = 4096

// Series is a bounded list of steps, in ascending order. When it is full every other one is
// dropped, so that those left are spread evenly over the whole run. The zero Series is empty.
type Series struct {
	rollbacks int   // that RollBack has applied
	stride    int64 // only steps that it divides are kept; 0 counts as 1
	kept      []*pb.StepPoint
	last      *pb.StepPoint // the newest, kept or not
}

// Add appends a step and reports whether it is kept. One that is not newer than the last is
// dropped: steps that are computed again have the same values.
func (s *Series) Add(point *pb.StepPoint) bool {
	if point == nil || s.last != nil && point.GlobalStep <= s.last.GlobalStep {
		return false
	}
	s.last = point
	s.stride = max(s.stride, 1)
	if point.GlobalStep%s.stride != 0 {
		return false
	}
	s.kept = append(s.kept, point)
	for len(s.kept) > MaxSteps {
		s.stride *= 2
		n := 0
		for _, k := range s.kept {
			if k.GlobalStep%s.stride == 0 {
				s.kept[n] = k
				n++
			}
		}
		clear(s.kept[n:])
		s.kept = s.kept[:n]
	}
	return true
}

// Last returns the newest step, nil if there is none.
func (s *Series) Last() *pb.StepPoint { return s.last }

// After returns the steps after the given one, the newest always included.
func (s *Series) After(step int64) []*pb.StepPoint {
	i := len(s.kept)
	for i > 0 && s.kept[i-1].GlobalStep > step {
		i--
	}
	out := append([]*pb.StepPoint(nil), s.kept[i:]...)
	if s.last != nil && s.last.GlobalStep > step && (len(out) == 0 || out[len(out)-1] != s.last) {
		out = append(out, s.last)
	}
	return out
}

// RollBack drops the steps that are void after the rollbacks of a job (see pb.Job), except those
// that it has applied before. It reports whether there were new rollbacks.
func (s *Series) RollBack(rollbacks []int64) bool {
	if len(rollbacks) <= s.rollbacks {
		return false
	}
	valid := slices.Min(rollbacks[s.rollbacks:])
	s.kept = slices.DeleteFunc(s.kept, func(p *pb.StepPoint) bool { return p.GlobalStep > valid })
	if s.rollbacks, s.last = len(rollbacks), nil; len(s.kept) > 0 {
		s.last = s.kept[len(s.kept)-1]
	}
	return true
}
