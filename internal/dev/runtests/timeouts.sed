# Prints, from the events of "go test -json", the tests that were running at a timeout. Go names
# them only above the stacks of all goroutines, far from the end of the output.
s/.*"Package":"\([^"]*\)".*"Output":"\\t\\t\(Test[^ ]* ([0-9][0-9hms.]*)\)\\n".*/=== TIMEOUT: \1 \2/p
