package runs

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// MaxSteps is the maximum number of steps whose measurements are stored for a run.
const MaxSteps = 4096

// Series is a bounded list of step measurements in ascending order. When it is full, every other step is dropped, so
// that the remaining steps are spread evenly over the whole run. The zero Series is empty.
type Series struct {
	rollbacks int   // the number of rollbacks that RollBack has already applied
	stride    int64 // only steps whose number is a multiple of stride are kept; 0 means 1
	kept      []*pb.StepPoint
	last      *pb.StepPoint // the newest step, even if downsampling would drop it
}

// Add appends a step's measurements and reports whether they survive the downsampling. A step that is not newer than
// the last step is ignored, because a recomputed step has the same values as before.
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

// After returns the kept steps that follow the given step number. The newest step is included even if downsampling
// would drop it.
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

// RollBack drops the steps that a job's rollbacks have invalidated. The argument lists the steps to which the job has
// rolled back, as in pb.Job. Rollbacks that an earlier call has applied are skipped. RollBack reports whether there
// were any new ones.
func (s *Series) RollBack(rollbacks []int64) bool {
	if len(rollbacks) <= s.rollbacks {
		return false
	}
	valid := slices.Min(rollbacks[s.rollbacks:])
	s.kept = slices.DeleteFunc(s.kept, func(p *pb.StepPoint) bool { return p.GlobalStep > valid })
	s.rollbacks, s.last = len(rollbacks), nil
	if len(s.kept) > 0 {
		s.last = s.kept[len(s.kept)-1]
	}
	return true
}
