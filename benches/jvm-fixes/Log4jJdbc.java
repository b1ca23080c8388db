import java.lang.reflect.Proxy;
import javax.naming.spi.NamingManager;
import javax.sql.DataSource;
import org.apache.logging.log4j.core.appender.db.jdbc.DataSourceConnectionSource;

/** Its naming service is a mock, which has a data source under every name. */
final class Log4jJdbc extends Trial {
    Log4jJdbc() throws Exception {
        System.setProperty("log4j2.enableJndiJdbc", "true");
        NamingManager.setInitialContextFactoryBuilder(all -> own -> mock(javax.naming.Context.class, mock(DataSource.class, "found")));
    }

    @Override
    String answer(String advisory) {
        return outcomes(
            () -> DataSourceConnectionSource.createConnectionSource("java:comp/env/logs"),
            () -> DataSourceConnectionSource.createConnectionSource("other:logs"));
    }

    private static <T> T mock(Class<T> type, Object result) {
        return type.cast(Proxy.newProxyInstance(Trial.class.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> result));
    }
}
