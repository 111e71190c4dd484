package defaults

// WideColumns is the threshold for a wide table: a table is wide if it has at least this many numeric columns, or this
// many categorical columns.
const WideColumns = 100

// MinSpeed and MaxSpeed are the limits for the relative worker speeds in the job field scale.speeds.
const MinSpeed, MaxSpeed = 0.001, 1000
