package defaults

// WideColumns is the number of columns of numbers, or of categories, from which a table is wide.
const WideColumns = 100

// MinSpeed and MaxSpeed bound the values of scale.speeds.
const MinSpeed, MaxSpeed = 0.001, 1000
