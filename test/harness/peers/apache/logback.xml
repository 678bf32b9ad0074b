<configuration>
  <appender name="OUT" class="ch.qos.logback.core.ConsoleAppender">
    <target>System.err</target>
    <encoder><pattern>%d{HH:mm:ss.SSS} %p %c{1} %m%n%ex{3}</pattern></encoder>
  </appender>
  <root level="${zebu.peers.level:-INFO}"><appender-ref ref="OUT"/></root>
</configuration>
