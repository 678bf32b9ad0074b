#!/bin/sh
# The entry point of the image. zebu reads the variables of the images that it replaces
# (docs/install.md#containers), and then runs the arguments.
exec "${ZEBU:-zebu}" entrypoint "$@"
