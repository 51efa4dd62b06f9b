# The choice that the chart demands, for tests of something else.
gateway:
  persistence: { onlyCopy: true }
