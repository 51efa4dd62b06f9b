# The production guide's values for the autoscalers.
gateway:
  autoscaling: { enabled: true }
core:
  autoscaling: { enabled: true }
