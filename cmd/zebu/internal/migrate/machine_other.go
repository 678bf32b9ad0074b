//go:build !linux

package migrate

import "errors"

func thisMachine() (machine, error) {
	return nil, errors.New("this command needs Linux; docs/replace-zookeeper.md has the steps")
}
